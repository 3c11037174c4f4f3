package testutil

import (
	"runtime"
	"testing"
)

// WaitedFor checks that a call waits for an operation in progress. The first channel is closed when the call returns,
// and must still be open after other goroutines have had time to run. WaitedFor then closes the second channel to let
// the operation finish, and waits for the call to return.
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
