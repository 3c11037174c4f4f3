package docscheck

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	got := parse(`# A guide

What is not run:

    dc_server -listen IP:9001

    $ first \
        -flag
    one

    two
    $ second

It finds that out, with status 2 if need be, and ends with status 3:

<!-- $ again d1 -->

    dc_server: no

<!-- A comment. -->
<!--
$ hidden
$
-->

    third # it prints something

    fourth \
        -flag

A paragraph
    $ that goes on.

- a list

  with a paragraph

      $ fifth

` + "```go\n    $ code\n```\n" + `
<!--
needs root sixth
file /etc/sixth.conf
-->

    $ a setting
`)
	want := []step{
		{line: 7, command: "first \\\n    -flag", output: []string{"one", "", "two"}, shown: true},
		{line: 12, command: "second", shown: true},
		{line: 16, command: "again d1"},
		{line: 18, output: []string{"dc_server: no"}, status: 3},
		{line: 22, command: "hidden"},
		{line: 26, command: "third # it prints something"},
		{line: 28, command: "fourth \\\n    -flag"},
		{line: 45, needs: []string{"root", "sixth"}},
		{line: 49, command: "cat >/etc/sixth.conf <<'END'\n$ a setting\nEND"},
	}
	if len(got) != len(want) {
		t.Errorf("got %d steps, want %d", len(got), len(want))
	}
	for i := range min(len(got), len(want)) {
		if got, want := fmt.Sprintf("%+v", got[i]), fmt.Sprintf("%+v", want[i]); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestMatchOutput(t *testing.T) {
	const (
		head = "NAME   ADDRESS          STATE      SESSIONS   UPTIME"
		node = "n1     127.0.0.1:7001   leader     8          1m12s"
	)
	for _, c := range []struct {
		shown, printed string
		want           bool
	}{
		{head + "\n" + node, head + "\nn1 127.0.0.1:7001  follower   800    3s", true},
		{head + "\n" + node, head + "\nn2 127.0.0.1:7001  follower   800    3s", false},
		{head + "\n" + node, head + "\nn1 127.0.0.1:7002  follower   800    3s", false},
		{head + "\n" + node, head + "\nn1 127.0.0.1:7001  joining    800    3s", false},
		{head + "\n" + node, head + "\n" + node + "\nand more", false},
		{head + "\n" + node, head, false},
		{head + "\n…", head + "\n" + node + "\nand more", true},
		{"…\nand more", head + "\n" + node + "\nand more", true},
		{"…\nand more", head + "\n" + node, false},
		{"the disk is full: … (bolt)", "the disk is full: 3 of 4 (bolt)", true},
		{"the disk is full: … (bolt)", "the disk is nearly full: 3 of 4 (bolt)", false},
		{"5000 sessions, 4.9 MiB, of 2026-12-18 15:17:48", "1 sessions, 512 bytes, of 2027-01-01 00:00:00", true},
		{"5000 sessions", "no sessions", false},
		{"0 sessions", "10 sessions", false},
		{"since 2026-12-18T18:17:44Z", "since 2027-01-01T00:00:00Z", true},
		{"version 1.2.3", "version 1.2.4", false},
		{"in 59m56s", "in 2.5ms", true},
		{"in 59m56s", "in 59", false},
	} {
		if _, got := matchOutput(strings.Split(c.shown, "\n"), c.printed+"\n"); got != c.want {
			t.Errorf("matchOutput(%q, %q) = %v, want %v", c.shown, c.printed, got, c.want)
		}
	}
	if _, ok := matchOutput(nil, ""); !ok {
		t.Error("empty output does not match empty expected output")
	}
	if _, ok := matchOutput(nil, "a warning\n"); ok {
		t.Error("a warning matches empty expected output")
	}

	ids, ok := matchOutput([]string{"id n1/5b1c77e0", "0261361c32b5b321 is one", "5b1c77e0 again"},
		"id n1/00000001\n0000000000000002 is one\n00000001 again\n")
	if want := map[string]string{"5b1c77e0": "00000001", "0261361c32b5b321": "0000000000000002"}; !ok ||
		!reflect.DeepEqual(ids, want) {
		t.Errorf("got IDs %v, %v; want %v", ids, ok, want)
	}
}

func TestLogContains(t *testing.T) {
	log := "time=2026-12-18T18:03:58.816Z level=INFO msg=started\n" +
		"time=2026-12-18T18:03:58.816Z level=INFO msg=\"member of a cluster\" node=n1 id=n1/156f6a9e\ndc_server: no\n"
	for line, want := range map[string]bool{
		`level=INFO msg=started`: true,
		`level=INFO msg="member of a cluster" node=n1 id=n1/bc87ef70`: true,
		`level=INFO msg="member of a cluster" …`:                      true,
		`level=INFO msg="member of a cluster"`:                        false,
		`msg=started`:                                                 false,
		`dc_server: no`:                                               true,
	} {
		if got := logContains(line, log); got != want {
			t.Errorf("logContains(%q) = %v, want %v", line, got, want)
		}
	}
}
