package testutil

import (
	"runtime"
	"testing"
)

// WaitedFor makes sure that whoever closes done waits for something that goes on, which ends when let is closed.
func WaitedFor(t *testing.T, done <-chan struct{}, release chan<- struct{}) {
	t.Helper()
	for range 10_000 {
		runtime.Gosched()
	}
	select {
	case <-done:
		t.Error("it was not waited for")
	default:
	}
	close(release)
	<-done
}
