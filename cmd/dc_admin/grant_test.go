package main

import (
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestGrant(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := new(fakeNode)
		serve(t, node)
		if got := mustRun(t, "grant", "n4"); got != "n4 may join once within "+
			"the next hour.\n" || node.lastCall != "grant n4" {
			t.Errorf("got output %q and call %q", got, node.lastCall)
		}
		const want = `"grant" takes the name of the node that may join`
		checkUsageErrors(t, map[string]string{"grant": want, "grant n4 n5": want})
	})
}
