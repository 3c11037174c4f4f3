package serve

import (
	"testing"
	"testing/synctest"
	"time"
)

type taskFunc func()

func (f taskFunc) run() { f() }

// TestWorkers checks that workers are reused, and that they exit after being idle or when the pool is closed.
func TestWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p workers
		idle := func() int {
			synctest.Wait()
			p.mu.Lock()
			defer p.mu.Unlock()
			return len(p.idle)
		}
		gate := make(chan int)
		for range 10 {
			p.run(taskFunc(func() { <-gate }))
		}
		if n := idle(); n != 0 {
			t.Fatalf("got %d idle workers while all 10 are busy, want 0", n)
		}
		close(gate)
		if n := idle(); n != 10 {
			t.Fatalf("%d idle, want 10", n)
		}
		// Sequential tasks need only one worker, so the other workers exit.
		for range 60 {
			time.Sleep(workerIdle / 20)
			p.run(taskFunc(func() {}))
		}
		if n := idle(); n != 1 {
			t.Errorf("%d idle after light work, want 1", n)
		}
		time.Sleep(3 * workerIdle)
		if n := idle(); n != 0 {
			t.Errorf("got %d idle workers after a long pause, want 0", n)
		}
		ran := false
		p.run(taskFunc(func() { ran = true }))
		if n := idle(); n != 1 || !ran {
			t.Errorf("%d idle; ran is %v", n, ran)
		}
		p.close()
		p.run(taskFunc(func() {}))
		p.wg.Wait()
		if n := idle(); n != 0 {
			t.Errorf("%d idle after close", n)
		}
	})
}
