package main

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLeave checks that leave does not ask for confirmation when there is no terminal.
func TestLeave(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, args := range [][]string{{"leave"}, {"leave", "-yes"}} {
			node := healthyNode()
			serve(t, node)
			got := mustRun(t, args...)
			if got != "This node has left its cluster, and is stopping.\n" || node.lastCall != "leave" {
				t.Errorf("got output %q and call %q", got, node.lastCall)
			}
		}
	})
}

// TestLeaveAsksForConfirmation checks that, on a terminal, the node leaves only if the user confirms or -yes is given.
func TestLeaveAsksForConfirmation(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		for _, test := range []struct {
			answer string
			yes    bool
			done   bool
		}{{"y\n", false, true}, {"Yes\n", false, true}, {"n\n", false, false}, {"\n", false, false}, {"", false, false},
			{"", true, true}} {
			node := &fakeNode{status: followerStatus}
			serve(t, node)
			opts, _ := newOptions()
			opts.yes = test.yes
			var notes strings.Builder
			at := testutil.Address(t, os.Getenv("DC_ADMIN_CONNECT"))
			opts.connect = append(opts.connect[:0], at)
			c := &call{options: opts, out: io.Discard, stderr: &notes, promptInput: strings.NewReader(test.answer)}
			err := c.execute(t.Context(), leaveCommand(), at)
			if (err == nil) != test.done || (node.lastCall == "leave") != test.done {
				t.Errorf("%+v: %v, got call %q", test, err, node.lastCall)
			}
			asked := strings.Contains(notes.String(), "This removes n2 (follower, voter) from")
			if asked == test.yes {
				t.Errorf("%+v: got %q", test, &notes)
			}
		}
	})
}

func TestLeaveDoesNotStrandAProxy(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := healthyNode()
		node.status.Recent = neededByProxy
		serve(t, node)
		err := run(t.Context(), []string{"leave", "-yes"}, io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), "proxy web1") || node.lastCall == "leave" {
			t.Errorf("got the error %v and the call %q", err, node.lastCall)
		}
		mustRun(t, "leave", "-force")
		if node.lastCall != "leave" {
			t.Errorf("with -force, got the call %q", node.lastCall)
		}
	})
}

func TestLeaveUsageErrors(t *testing.T) {
	checkUsageErrors(t, map[string]string{"leave n1": `"leave" takes no arguments, but was given "n1"`})
}
