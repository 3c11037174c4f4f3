package fronttest

import (
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// AlsoOnSockets runs test in a [testutil.Bubble], and again as a large test on real sockets. Use it if the result
// depends on the kernel's buffers, resets or non-blocking writes. test must not call the functions of package synctest.
func AlsoOnSockets(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testutil.RunBubble(t, "bubble", test)
	t.Run("sockets", func(t *testing.T) {
		testutil.Large(t)
		test(t)
	})
}
