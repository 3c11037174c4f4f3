package wire_test

import (
	"testing"

	"github.com/distcache/distcache/internal/test/realclock"
)

// TestRealSockets checks addresses against the kernel's sockets and pipes. Each subtest runs in one goroutine, and
// reads only what it has already written, so a pause of the process cannot fail it.
func TestRealSockets(t *testing.T) {
	realclock.Check(t)
	t.Run("ListenAndDial", testListenAndDial)
	t.Run("ListenUnix", testListenUnix)
	t.Run("CloseLeavesSuccessorsSocket", testCloseLeavesSuccessorsSocket)
	t.Run("ListenOnInheritedListener", testListenOnInheritedListener)
	t.Run("ListenOnInheritedConnection", testListenOnInheritedConnection)
	t.Run("DescriptorPair", testDescriptorPair)
	t.Run("DescriptorIsTakenOnce", testDescriptorIsTakenOnce)
	t.Run("DescriptorDeadlines", testDescriptorDeadlines)
}
