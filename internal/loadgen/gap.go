package loadgen

import (
	"sync"
	"sync/atomic"
	"time"
)

// A GapTracker measures the longest period without a successful response. It is safe for concurrent use.
type GapTracker struct {
	Origin time.Time    // Origin is when the measurement began.
	last   atomic.Int64 // last is the time of the last successful response, in nanoseconds since Origin.

	longest atomic.Int64
	mu      sync.Mutex
	from    int64 // from is when the longest gap began, in nanoseconds since Origin.
}

// Start begins a measurement at the current time.
func (g *GapTracker) Start() {
	g.Origin = time.Now()
	g.last.Store(0)
}

// RecordSuccess records a successful response that arrived at the given time since the start of the measurement.
func (g *GapTracker) RecordSuccess(at time.Duration) {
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

// End finishes a measurement. The time since the latest successful response also counts as a period without responses.
func (g *GapTracker) End() { g.recordGap(g.last.Load(), int64(time.Since(g.Origin))) }

func (g *GapTracker) recordGap(from, to int64) {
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

// Result returns the length of the longest gap between successful responses, and when that gap began, both in seconds.
func (g *GapTracker) Result() (longest, from float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Duration(g.longest.Load()).Seconds(), time.Duration(g.from).Seconds()
}

// Longest returns the length of the longest gap between successful responses.
func (g *GapTracker) Longest() time.Duration { return time.Duration(g.longest.Load()) }

// Reset forgets the gaps that have ended.
func (g *GapTracker) Reset() { g.longest.Store(0) }
