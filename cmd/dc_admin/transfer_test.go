package main

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

func TestTransfer(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := &electingNode{fakeNode: fakeNode{status: followerStatus}, next: "n3"}
		serve(t, node)
		if got := mustRun(t, "transfer"); got != "Transferred leadership to n3.\n" || node.lastCall != `transfer ""` {
			t.Errorf("got output %q and call %q", got, node.lastCall)
		}
		if got := mustRun(t, "transfer", "n2"); got != "Transferred "+
			"leadership to n2.\n" || node.lastCall != `transfer "n2"` {
			t.Errorf("got output %q and call %q", got, node.lastCall)
		}
		serve(t, &fakeNode{status: followerStatus})
		if got := mustRun(t, "transfer", "n1"); got != "n1 is already the leader.\n" {
			t.Errorf("got %q", got)
		}
	})
}

func TestTransferToAFarNode(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		const why = "a round trip to a quorum takes 80ms, and 2ms from n1"
		members := []raftstore.Member{{Name: "n2"}, {Name: "n3", Process: raftstore.Process{Far: why}}}
		serve(t, &fakeNode{status: followerStatus, members: members})
		for name, want := range map[string]string{
			"n2": "",
			"n3": "dc_admin: warning: n3 is far from the other nodes, and will probably give up leadership soon: " +
				why + ".\n",
		} {
			var stdout, stderr strings.Builder
			err := run(t.Context(), []string{"transfer", name}, &stdout, &stderr)
			if err != nil || stderr.String() != want {
				t.Errorf("%s: got the error %v and the warning %q", name, err, stderr.String())
			}
		}
	})
}

// TestTransferJSON checks that the JSON output of transfer names the new leader.
func TestTransferJSON(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, try := range []struct {
			node admin.Node
			args string
			want string
		}{
			{&electingNode{fakeNode: fakeNode{status: followerStatus}, next: "n3"}, "", "n3"},
			{&electingNode{fakeNode: fakeNode{status: followerStatus}, next: "n2"}, "n2", "n2"},
			{&fakeNode{status: followerStatus}, "n1", "n1"},
		} {
			serve(t, try.node)
			var got struct {
				OK     bool
				Leader string
			}
			out := mustRun(t, append([]string{"-json", "transfer"}, strings.Fields(try.args)...)...)
			if err := json.Unmarshal([]byte(out), &got); err != nil || !got.OK || got.Leader != try.want {
				t.Errorf("%q: got %s, %v", try.args, out, err)
			}
		}
	})
}

// An electingNode is a fake node that simulates the election after a leadership transfer. It briefly reports no leader,
// and then reports a new leader.
type electingNode struct {
	fakeNode
	next string
	mu   sync.Mutex
	left int // The field left is how many more Status calls will report that there is no leader.
	done bool
}

func (e *electingNode) Transfer(ctx context.Context, name string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.done, e.left = true, 2
	return e.fakeNode.Transfer(ctx, name)
}

func (e *electingNode) Status() raftstore.Status {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := e.status
	switch {
	case e.done && e.left > 0:
		e.left--
		s.Leader = ""
	case e.done:
		s.Leader = e.next
	}
	return s
}

func TestTransferUsageErrors(t *testing.T) {
	checkUsageErrors(t, map[string]string{"transfer n1 " +
		"n2": `"transfer" takes the name of at most one node, as "dc_admin members" shows it`})
}
