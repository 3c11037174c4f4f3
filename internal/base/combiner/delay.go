package combiner

import (
	"time"

	"github.com/distcache/distcache/internal/base/groupcommit"
)

// This file applies the group commit delay to a busy key, if Combiner.RoundTrip asks for it. The delay changes only
// when a batch starts, like a slow scheduler, so it affects none of the invariants.

// A keyDelay delays the next batch of one key. The keys of a shard share one keyDelay, so that its backoff outlasts
// their locks, which exist only while they are in use. It is guarded by the shard's mutex.
type keyDelay[W any] struct {
	groupcommit.Delay
	lock    *keyLock[W] // the lock of the delayed key, which the delay keeps pinned; nil if no delay is active
	waiting int         // the number of updates that are waiting for that lock
	over    chan struct{}
}

// delayNextBatch starts a delay on the busiest of locks, which the caller holds. The caller's batch has taken the given
// time to execute the given number of updates, whose callers have not been woken yet.
func (t *lockTable[W]) delayNextBatch(locks []*keyLock[W], took time.Duration, executed int) {
	var busiest *keyLock[W]
	maxUsers := 1 // A key with a single user is never delayed.
	for _, l := range locks {
		if users := t.users(l); users > maxUsers {
			busiest, maxUsers = l, users
		}
	}
	if busiest != nil {
		t.shardOf(busiest.hash).startDelay(busiest, took, executed)
	}
}

// startDelay starts a delay on l, unless the shard is backing off or is delaying another key.
func (s *shard[W]) startDelay(l *keyLock[W], took time.Duration, executed int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := &s.delay
	if d.lock != nil {
		return
	}
	executed = min(executed, l.users) // Some of the updates may have had only other keys.
	d.waiting = l.users - executed
	now := time.Now()
	d.Start(now, took, executed, d.waiting)
	if !d.Holds(now, d.waiting) {
		return
	}
	d.lock = l
	l.users++
	d.over = make(chan struct{})
	l.delayOver = d.over
}

func (s *shard[W]) delayTimedOut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endDelayIfDue()
}

// countArrival notes that another update needs l. The caller holds s.mu.
func (s *shard[W]) countArrival(l *keyLock[W]) {
	if s.delay.lock == l {
		s.delay.waiting++
		s.endDelayIfDue()
	}
}

// endDelayIfDue ends the active delay if enough updates have arrived, or if its time is up. The caller holds s.mu.
func (s *shard[W]) endDelayIfDue() {
	d := &s.delay
	now := time.Now()
	if d.lock == nil || d.Holds(now, d.waiting) {
		return
	}
	d.End(now)
	close(d.over)
	s.unpin(d.lock)
	d.lock = nil
}

// awaitDelays waits until none of locks, which the caller holds, has an active delay.
func awaitDelays[W any](locks []*keyLock[W]) {
	for _, l := range locks {
		if l.delayOver != nil {
			<-l.delayOver
			l.delayOver = nil
		}
	}
}
