package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

func TestCompact(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := &fakeNode{compacted: raftstore.Compacted{
			StateBefore: 1 << 30, StateAfter: 20 << 10, LogBefore: 1200 << 20, LogAfter: 80 << 20}}
		serve(t, node)
		got := mustRun(t, "compact")
		if got != "state   1.0 GiB -> 20.0 KiB\nlog     1.2 GiB -> 80.0 MiB\n" || node.lastCall != "compact" {
			t.Errorf("got output %q and call %q", got, node.lastCall)
		}
		node.compacted.LogAfter, node.compacted.LogFree = node.compacted.LogBefore, 1120<<20
		bolt := "log     1.2 GiB -> 1.2 GiB, 1.1 GiB of it free (reclaimed at the next restart)\n"
		if got := mustRun(t, "compact"); !strings.HasSuffix(got, bolt) {
			t.Errorf("got %q", got)
		}
		want := `{
  "state_bytes_before": 1073741824,
  "state_bytes_after": 20480,
  "log_bytes_before": 1258291200,
  "log_bytes_after": 1258291200,
  "log_bytes_free": 1174405120
}
`
		if got := mustRun(t, "compact", "-json"); got != want {
			t.Errorf("got %s", got)
		}
	})
}

// A purgingNode is a fake node that supports "compact -purge".
type purgingNode struct{ fakeNode }

func (p *purgingNode) Purge(context.Context) (raftstore.Compacted, error) {
	return p.compacted, p.recordCall("purge")
}

func TestCompactPurgesOnlyOnRequest(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := new(purgingNode)
		serve(t, node)
		for want, args := range map[string][]string{"compact": {"compact"}, "purge": {"compact", "-purge"}} {
			if mustRun(t, args...); node.lastCall != want {
				t.Errorf("%q calls %q, want %q", args, node.lastCall, want)
			}
		}
	})
}

// TestFailedPurgeIsNoSuccess checks that a plain compaction never takes the place of a purge.
func TestFailedPurgeIsNoSuccess(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for want, node := range map[string]admin.Node{
			"deleted data may remain": &purgingNode{fakeNode{err: errors.New("deleted data may remain")}},
			"in memory only":          new(fakeNode),
		} {
			serve(t, node)
			var out bytes.Buffer
			err := run(t.Context(), []string{"compact", "-purge"}, &out, io.Discard)
			if got := errorOutput(t, err); !strings.Contains(got, want) || out.Len() > 0 {
				t.Errorf("got the output %q and the error %q, want only an error with %q", &out, got, want)
			}
		}
	})
}

func TestCompactWarnsOfStaleData(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := new(fakeNode)
		serve(t, node)
		for _, node.compacted.Stale = range []bool{false, true} {
			var out, notes bytes.Buffer
			testutil.OK(t, run(t.Context(), []string{"compact"}, &out, &notes))
			if strings.Contains(notes.String(), "may still hold deleted") != node.compacted.Stale {
				t.Errorf("stale: %t, but stderr is %q", node.compacted.Stale, &notes)
			}
		}
	})
}

// TestCompactShowsProgress checks that compact shows the node's progress on a terminal and clears the line when it
// finishes.
func TestCompactShowsProgress(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		half := make(chan struct{})
		node := &compactingNode{fakeNode: fakeNode{status: followerStatus}, half: half}
		serve(t, node)
		at, err := wire.ParseAddress(os.Getenv("DC_ADMIN_CONNECT"))
		testutil.OK(t, err)
		client := admin.NewClient(at.Dial)
		defer client.Close()
		var out, notes bytes.Buffer
		c := &call{options: new(options), node: client, out: &out, stderr: &notes, terminal: true}
		testutil.OK(t, compact(t.Context(), c))
		const shown = "\r\x1b[Kcompacting its files: 50% of the data are copied"
		if got := notes.String(); !strings.HasPrefix(got, shown) || strings.ReplaceAll(got, shown, "") != "\r\x1b[K" {
			t.Errorf("on the terminal: %q", got)
		}
		if got := out.String(); !strings.HasPrefix(got, "state   0 B") {
			t.Errorf("got %q", got)
		}
	})
}

// A compactingNode is a fake node whose Compact blocks until Status has been called twice. By then dc_admin has
// displayed the first progress report.
type compactingNode struct {
	fakeNode
	half  chan struct{}
	asked atomic.Int32
}

func (c *compactingNode) Status() raftstore.Status {
	if c.asked.Add(1) == 2 {
		close(c.half)
	}
	s := c.status
	s.Doing = "compacting its files: 50% of the data are copied"
	return s
}

func (c *compactingNode) Compact(ctx context.Context) (raftstore.Compacted, error) {
	<-c.half
	return c.fakeNode.Compact(ctx)
}

func TestCompactUsageErrors(t *testing.T) {
	checkUsageErrors(t, map[string]string{"compact n1": `"compact" takes no arguments, but was given "n1"`})
}
