// Package wait provides sleeps and tickers that stop when a context is done, and a mutex that works with
// testing/synctest.
package wait

import (
	"context"
	"iter"
	"time"

	"github.com/distcache/distcache/internal/base/tick"
)

// Ticks returns an iterator that yields the current time once per pause, until ctx is done. The ticks are aligned (see
// package tick), so the first value may come sooner than after one pause.
func Ticks(ctx context.Context, pause time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.After(pause):
				if !yield(time.Now()) {
					return
				}
			}
		}
	}
}

// Until blocks until wake is closed or timeout has elapsed, and returns true. It returns false if ctx is done first.
// wake may be nil.
func Until(ctx context.Context, wake <-chan struct{}, timeout time.Duration) bool {
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-wake:
	case <-t.C:
	}
	return true
}

// For sleeps for pause and returns true. It returns false if ctx is done first.
func For(ctx context.Context, pause time.Duration) bool { return Until(ctx, nil, pause) }

// pollInterval is the longest time that Poll blocks.
const pollInterval = 200 * time.Millisecond

// Poll blocks until wake is closed or pollInterval has elapsed, and returns true. It returns false if ctx is done
// first. wake may be nil.
func Poll(ctx context.Context, wake <-chan struct{}) bool { return Until(ctx, wake, pollInterval) }
