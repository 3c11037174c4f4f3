package storetest

import (
	"testing"

	"github.com/distcache/distcache/internal/test/memnet"
	"github.com/distcache/distcache/internal/test/testutil"
)

// inBubble reports whether t runs in a [testutil.Bubble].
func inBubble(t *testing.T) bool {
	t.Helper()
	_, ok := testutil.NetworkOf(t).(*memnet.Network)
	return ok
}

// step runs one part of a suite as a subtest. A bubble allows no subtests, so there it logs the name and calls test.
func step(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	if !inBubble(t) {
		t.Run(name, test)
		return
	}
	t.Log(name)
	test(t)
}
