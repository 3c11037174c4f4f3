package testutil

import (
	"runtime"
	"testing"
)

// WaitedFor checks that done stays open until release is closed. It gives other goroutines time to run, fails the test
// if done is already closed, and then closes release and waits for done.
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
