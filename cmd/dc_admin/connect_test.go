package main

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

func TestSeveralAddresses(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		dead, alsoDead := "UNIX:"+filepath.Join(t.TempDir(), "a"), "UNIX:"+filepath.Join(t.TempDir(), "b")
		serve(t, &fakeNode{status: followerStatus})
		live := os.Getenv("DC_ADMIN_CONNECT")
		code, out, notes := runWithStatus(t, "status", "-connect", dead+","+live)
		notice := "dc_admin: using the node at " + live + "\n"
		if code != 0 || !strings.Contains(out, followerStatus.Node) || notes != notice {
			t.Errorf("exit status %d, output %q, notes %q", code, out, notes)
		}
		code, _, notes = runWithStatus(t, "status", "-connect", dead+","+alsoDead)
		if code != 1 || !strings.Contains(notes, dead) || !strings.Contains(notes, alsoDead) {
			t.Errorf("without a live node: exit status %d, notes %q", code, notes)
		}
		// If -connect is given twice, the second value replaces the first, so this command must fail.
		if code, _, notes = runWithStatus(t, "status", "-connect", live, "-connect", dead); code != 1 {
			t.Errorf("with -connect twice: exit status %d, notes %q", code, notes)
		}

		serveRaw(t, func(c net.Conn) { context.AfterFunc(t.Context(), func() { c.Close() }) })
		conn := connector{addresses: []wire.Address{testutil.Address(t, os.Getenv("DC_ADMIN_CONNECT")),
			testutil.Address(t, live)}}
		if at, err := conn.choose(t.Context()); err != nil || at.String() != live {
			t.Errorf("after a node that hangs: chose %v, %v", at, err)
		}
	})
}

func TestBestProbe(t *testing.T) {
	pending, down := probe{}, probe{done: true, err: errors.New("refused")}
	cutOff, good := probe{done: true}, probe{done: true, hasLeader: true}
	for i, test := range []struct {
		probes  []probe
		overdue bool
		want    int
	}{
		{[]probe{good, pending}, false, 0},
		{[]probe{pending, good}, false, -1},
		{[]probe{pending, good}, true, 1},
		{[]probe{cutOff, down, good}, false, 2},
		{[]probe{cutOff, pending}, false, -1},
		{[]probe{down, cutOff, cutOff}, false, 1},
		{[]probe{down, pending}, true, -1},
	} {
		if got := bestProbe(test.probes, test.overdue); got != test.want {
			t.Errorf("case %d: got %d, want %d", i, got, test.want)
		}
	}
}

func TestNoFallbackForCommandsOfOneNode(t *testing.T) {
	lines := map[string]string{}
	for _, command := range []string{"leave", "join a:1", "compact", "check -alive", "check -ready"} {
		lines[command+" -connect UNIX:/nonexistent/a,UNIX:/nonexistent/b"] = "this command applies to one particular " +
			"node, but -connect has 2 addresses: give only that node's address"
	}
	checkUsageErrors(t, lines)
}

func TestVersion(t *testing.T) {
	if got := mustRun(t, "version"); got != runHelp(t, "-version") {
		t.Errorf("got %q", got)
	}
	if got := mustRun(t, "version", "-json"); !strings.Contains(got, `"version": "`+config.Release()+`"`) {
		t.Errorf("got %s", got)
	}
}
