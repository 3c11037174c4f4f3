package feed

import (
	"context"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

const (
	// maxWaiters is the maximum number of watchers that wait on one ring. Further watchers do not wait, and so poll.
	maxWaiters = 4096
	// maxWakeComparisons limits how many times one Commit compares an event with a filter. Beyond the limit, Commit
	// wakes every watcher that wants one of the entry's kinds, so that watchers cannot slow down writes.
	maxWakeComparisons = 1 << 14
)

// A waiter is a watcher that waits for a matching event.
type waiter struct {
	filters  []wire.Filter
	selector Selector
	kinds    wire.Kinds    // all kinds that the filters select
	woken    chan struct{} // closed when the waiter is removed from Ring.waiters

	ilist.Links[waiter]
}

type waitKey struct{}

// LimitWait returns a context with which a request for events waits for at most d.
func LimitWait(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, waitKey{}, min(d, waitLimit(ctx)))
}

func waitLimit(ctx context.Context) time.Duration {
	if d, ok := ctx.Value(waitKey{}).(time.Duration); ok {
		return d
	}
	return codec.MaxWatchWait
}

// WaitTime returns how long a request for events with the context ctx may wait. It leaves half of the time until ctx's
// deadline for the response.
func WaitTime(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(waitLimit(ctx), time.Until(deadline)/2)
	}
	return waitLimit(ctx)
}

// Wait blocks until [Ring.Read] has something to report for the given position and filters, but no longer than
// [WaitTime] and only until ctx is done. It may return early. It reports whether a matching event has probably arrived.
func (r *Ring) Wait(ctx context.Context, after wire.Position, filters []wire.Filter) bool {
	d := WaitTime(ctx)
	if d <= 0 {
		return false
	}
	// Register before the scan, so that no event can arrive unnoticed between the scan and the wait.
	w := &waiter{filters: filters, selector: selectorOf(ctx), kinds: codec.KindsOf(filters), woken: make(chan struct{})}
	newest, ok := r.register(w)
	if !ok {
		return false
	}
	defer r.unregister(w)
	// A position that is ahead of the ring may be valid, because another node can have applied more entries.
	if after.Index <= newest {
		if _, _, more, err := r.scan(ctx, after, newest, filters, 0, nil); more || err != nil {
			return more
		}
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-w.woken:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	return false
}

// register adds w to the waiters, and returns the index of the newest entry. ok is false if w may not wait.
func (r *Ring) register(w *waiter) (newest uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.stats.Waiting == maxWaiters {
		return 0, false
	}
	r.waiters.Push(w)
	r.stats.Waiting++
	return r.last.Index, true
}

func (r *Ring) unregister(w *waiter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-w.woken:
	default:
		r.wake(w)
	}
}

// wake wakes w and removes it from the waiters. The caller must hold r.mu.
func (r *Ring) wake(w *waiter) {
	r.waiters.Remove(w)
	r.stats.Waiting--
	close(w.woken)
}

// wakeMatching wakes the waiters that want an event of the entry that is being committed. The caller must hold r.mu.
func (r *Ring) wakeMatching() {
	comparisons := 0
	for w := r.waiters.First(); w != nil && r.pendingKinds != 0; {
		next := r.waiters.Next(w)
		if w.kinds&r.pendingKinds != 0 && w.mayWant(r.pending, &comparisons) {
			r.wake(w)
		}
		w = next
	}
}

// mayWant reports whether one of the encoded events matches w's filters. It adds its work to *comparisons, and returns
// true without further checks once that number exceeds maxWakeComparisons.
func (w *waiter) mayWant(events []byte, comparisons *int) bool {
	var e event
	for len(events) > 0 {
		events = events[e.decode(events):]
		*comparisons += len(w.filters)
		if *comparisons > maxWakeComparisons || w.selector.matches(w.filters, &e) {
			return true
		}
	}
	return false
}
