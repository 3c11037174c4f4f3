package loadtest

import (
	"sync"
	"sync/atomic"
	"time"
)

// A gapTracker measures the longest period without a successful response. It is safe for concurrent use.
type gapTracker struct {
	origin time.Time
	last   atomic.Int64 // last is the time of the last successful response, in nanoseconds since origin.

	longest atomic.Int64
	mu      sync.Mutex
	from    int64 // from is when the longest gap began, in nanoseconds since origin.
}

// start begins a measurement at the current time.
func (g *gapTracker) start() {
	g.origin = time.Now()
	g.last.Store(0)
}

// recordSuccess records a successful response that arrived at the given time since the start of the measurement.
func (g *gapTracker) recordSuccess(at time.Duration) {
	for {
		last := g.last.Load()
		if int64(at) <= last {
			return
		}
		if g.last.CompareAndSwap(last, int64(at)) {
			g.recordGap(last, int64(at))
			return
		}
	}
}

// end finishes a measurement. The time since the latest successful response also counts as a period without responses.
func (g *gapTracker) end() { g.recordGap(g.last.Load(), int64(time.Since(g.origin))) }

func (g *gapTracker) recordGap(from, to int64) {
	if to-from <= g.longest.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if to-from > g.longest.Load() {
		g.longest.Store(to - from)
		g.from = from
	}
}

// result returns the length of the longest gap between successful responses, and when that gap began, both in seconds.
func (g *gapTracker) result() (longest, from float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Duration(g.longest.Load()).Seconds(), time.Duration(g.from).Seconds()
}
