package serve

import (
	"testing"
	"testing/synctest"
)

type taskFunc func()

func (f taskFunc) run() { f() }

// TestWorkers checks that close waits for the running tasks, and that a task still runs after close.
func TestWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w workers
		release, closed := make(chan struct{}), make(chan struct{})
		w.run(taskFunc(func() { <-release }))
		go func() {
			w.close()
			close(closed)
		}()
		if synctest.Wait(); isClosed(closed) {
			t.Error("close returned while a task was running")
		}
		w.run(taskFunc(func() { close(release) }))
		<-closed
	})
}
