// Package wait has a node's loops and calls wait no longer than their contexts allow.
package wait

import (
	"context"
	"iter"
	"time"
)

// Ticks goes on again and again, with a pause before each time, until ctx is done.
func Ticks(ctx context.Context, pause time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		t := time.NewTicker(pause)
		defer t.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-t.C:
				if !yield(time.Now()) {
					return
				}
			}
		}
	}
}

// Until waits for a time, or until news is closed if that is earlier; false when ctx is done before. news may be nil.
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

// For waits for a time; false when ctx is done before.
func For(ctx context.Context, pause time.Duration) bool { return Until(ctx, nil, pause) }

// moment is how long News waits at most.
const pollInterval = 200 * time.Millisecond

// News is Until for a moment.
func Poll(ctx context.Context, wake <-chan struct{}) bool { return Until(ctx, wake, pollInterval) }
