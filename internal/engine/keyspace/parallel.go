package keyspace

import (
	"sync"
	"sync/atomic"
)

const (
	maxParallelCalls = 64   // the maximum number of concurrent calls in one Engine.Each
	maxHelpers       = 1024 // the maximum number of helper goroutines across all calls of Engine.Each
)

// Each calls f(i) for every i from 0 to n-1, and waits for the calls to finish. Unless the store is in memory, the
// calls run concurrently.
func (e *Engine) Each(n int, f func(i int)) { e.store.each(n, f) }

func (s *backend) each(n int, f func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := next.Add(1); i <= int64(n); i = next.Add(1) {
			f(int(i - 1))
		}
	}
	var helpers sync.WaitGroup
	if !s.inMemory {
		for range min(n, maxParallelCalls) - 1 {
			select {
			case s.helpers <- struct{}{}:
				helpers.Go(func() {
					work()
					<-s.helpers
				})
			default:
			}
		}
	}
	work()
	helpers.Wait()
}
