package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// recordedNode returns a fake node with the statistics in testdata/top.json, in which one member has a slow disk.
func recordedNode(t *testing.T) *fakeNode {
	t.Helper()
	b, err := os.ReadFile("testdata/top.json")
	testutil.OK(t, err)
	var o admin.Overview
	testutil.OK(t, json.Unmarshal(b, &o))
	return &fakeNode{members: o.Members, status: raftstore.Status{Node: o.Node, Role: raftstore.RoleFollower,
		Leader: o.Leader, Term: o.Term, Process: raftstore.Process{Version: o.Version},
		Sessions: 312_000, Records: 300_000, Limit: 1_000_000, Bytes: 150 << 20, MaxBytes: 2 << 30}}
}

func TestTop(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := recordedNode(t)
		serve(t, node)
		got := mustRun(t, "top", "-once")
		testutil.Golden(t, "top.golden", got)
		for line := range strings.Lines(got) {
			if len(line) > topWidth+1 {
				t.Errorf("line is too wide, at %d columns: %s", len(line)-1, line)
			}
		}
		if mustRun(t, "top") != got {
			t.Error("the output without a terminal differs from that of -once")
		}
		var o admin.Overview
		testutil.OK(t, json.Unmarshal([]byte(mustRun(t, "-json", "top")), &o))
		if len(o.Members) != 3 || len(o.Problems) == 0 || o.Problems[0].Node != o.Members[0].Name {
			t.Errorf("got %+v", o)
		}
	})
}

func TestTopWithoutProblems(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, admin.Memory{Name: "n1\x1b[31m", Sessions: func() int { return 0 }})
		testutil.Golden(t, "top-memory.golden", mustRun(t, "top", "-once"))
	})
}

// TestTopLeavesTheTerminalClean checks that top restores the terminal's previous screen when it is interrupted.
func TestTopLeavesTheTerminalClean(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		serve(t, recordedNode(t))
		r, w, err := os.Pipe()
		testutil.OK(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			g := clusterView{admin.Overview{Node: "n1"}}
			ended <- (&call{options: new(options)}).refresh(ctx, w, g)
			w.Close()
		}()
		begun := make([]byte, len(enterAltScreen))
		_, err = io.ReadFull(r, begun)
		testutil.OK(t, err)
		cancel()
		rest, err := io.ReadAll(r)
		testutil.OK(t, err)
		testutil.OK(t, <-ended)
		if string(begun) != enterAltScreen || !bytes.HasSuffix(rest, []byte(leaveAltScreen)) {
			t.Errorf("got %q, then %q; want the alternate screen entered and left", begun, rest)
		}
	})
}

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "one two three": "one two|three", "longerthanthat x": "longerth|anthat x",
		"ééééééééé": "éééééééé|é",
	} {
		if got := strings.Join(wrap(text, 8), "|"); got != want {
			t.Errorf("wrap(%q) = %q", text, got)
		}
	}
}

func TestNumberFormatting(t *testing.T) {
	for v, want := range map[float64]string{0: "0", 0.8: "0.8", 12: "12", 999: "999", 1234: "1.2k", 123456: "123k",
		7.5e6: "7.5M"} {
		if got := formatNumber(v, 1000); got != want {
			t.Errorf("%v is %s", v, got)
		}
	}
	for v, want := range map[float64]string{0: "-", 4e-5: "40us", 2.34e-3: "2.3ms", 0.04: "40ms", 1.5: "1.5s"} {
		if got := formatLatency(v); got != want {
			t.Errorf("%v s is %s", v, got)
		}
	}
}

// TestTopKeepsItsLayout checks that the rows and columns of top's table do not move when a member fails and the
// statistics change.
func TestTopKeepsItsLayout(t *testing.T) {
	node := recordedNode(t)
	before := clusterView{admin.Summarize(node.status, node.members)}.lines(topWidth)
	for i, m := range node.members {
		admin.Stats(m.Recent).Rate, admin.Stats(m.Recent).P99, admin.Stats(m.Recent).LogSync = 99_970, 0.9999, 100
		if m.Name == "n3" {
			node.members[i] = raftstore.Member{Name: "n3", Voter: true, Role: raftstore.RoleUnreachable,
				Error: strings.Repeat("long error ", 20)}
		}
	}
	after := clusterView{admin.Summarize(node.status, node.members)}.lines(topWidth)
	if want := "The cluster is serving with 2 of 3 nodes. n3 is down."; after[0] != want {
		t.Errorf("the first line is %q, want %q", after[0], want)
	}
	header := slices.IndexFunc(before, func(line string) bool { return strings.HasPrefix(line, "  NODE") })
	if n2, n3 := after[header+2], after[header+3]; n2[0] != '*' || n3[0] != '!' {
		t.Errorf("want the slow member marked with * and the dead member with !:\n%s\n%s", n2, n3)
	}
	for i, name := range []string{"NODE", "n1", "n2", "n3"} {
		was, is := before[header+i], after[header+i]
		if !strings.HasPrefix(was[2:], name) || !strings.HasPrefix(is[2:], name) || len(is) != len(was) {
			t.Errorf("the row of %s has moved:\n%s\n%s", name, was, is)
		}
	}
}

func TestTopListsTheLargestDatabases(t *testing.T) {
	var list []raftstore.Database
	for db := range 64 {
		list = append(list, raftstore.Database{DB: uint8(db), Keys: 1, Bytes: int64(db % 4)})
	}

	lines := shortDatabaseTable(list, false, 100)

	var got []string
	for _, row := range lines[1 : len(lines)-1] {
		got = append(got, strings.Fields(row)[0])
	}
	if want := strings.Fields("3 7 11 15 19 23 27 31 35 39 43 47 51 55 59 63"); !slices.Equal(got, want) {
		t.Errorf("the table lists the databases %v, want %v", got, want)
	}
	if last := lines[len(lines)-1]; !strings.Contains(last, "and 48 smaller") {
		t.Errorf("the last line is %q, want the number of the other databases", last)
	}
	if lines := shortDatabaseTable(list[:maxTopDatabases], false, 100); len(lines) != 1+maxTopDatabases {
		t.Errorf("a table of %d databases has %d lines, want a header and one each", maxTopDatabases, len(lines))
	}
}
