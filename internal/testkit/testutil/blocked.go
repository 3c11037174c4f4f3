package testutil

import (
	"runtime"
	"testing"
)

// WaitedFor checks that some operation is blocked until the test releases it. It lets other goroutines run, and fails
// the test if the channel "done" is already closed. It then closes the channel "release" and waits for "done" to close.
func WaitedFor(t *testing.T, done <-chan struct{}, release chan<- struct{}) {
	t.Helper()
	for range 10_000 {
		runtime.Gosched()
	}
	select {
	case <-done:
		t.Error("the call returned without waiting for the operation in progress")
	default:
	}
	close(release)
	<-done
}
