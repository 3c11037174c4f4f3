package main

import (
	"io"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestRemove(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := new(fakeNode)
		serve(t, node)
		got := mustRun(t, "remove", "n3")
		if got != "n3 is no longer in the cluster.\n" || node.lastCall != "remove n3" {
			t.Errorf("got output %q and call %q", got, node.lastCall)
		}
	})
}

// TestRemoveRunningNode checks that remove refuses to remove a running node unless -force is given.
func TestRemoveRunningNode(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := &fakeNode{members: threeMembers}
		serve(t, node)
		got := errorOutput(t, run(t.Context(), []string{"remove", "n3"}, io.Discard, io.Discard))
		want := "dc_admin: n3 is still running, in the state follower\nRun \"dc_admin leave\" on n3 itself. On the " +
			"leader, -force removes it anyway.\n"
		if got != want || node.lastCall != "" {
			t.Errorf("got output %q and call %q", got, node.lastCall)
		}
		for _, args := range [][]string{{"remove", "n2"}, {"remove", "n3", "-force"}} {
			got, want := mustRun(t, args...), args[1]+" is no longer in the cluster.\n"
			if got != want || node.lastCall != "remove "+args[1] {
				t.Errorf("%q: got %q, got call %s", args, got, node.lastCall)
			}
		}
	})
}

func TestRemoveUsageErrors(t *testing.T) {
	const want = `"remove" takes the name of one node, as "dc_admin members" shows it`
	checkUsageErrors(t, map[string]string{"remove": want, "remove n1 n2": want})
}
