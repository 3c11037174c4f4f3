package combiner

import (
	"cmp"
	"slices"
)

// maxScan is the number of updates at the front of a queue that a batch may take at a time. It keeps the cost of a
// batch independent of the backlog.
const maxScan = 1024

// maxExtraKeys limits the keys that other updates add to the keys of a batch's first update. Without such keys, updates
// that each change a shared key and a key of their own, such as a queue and a job, would be executed one at a time.
const maxExtraKeys = 128

// A batch is a list of updates that one goroutine executes.
type batch[W any] struct {
	members   []*waiter[W]  // members starts with the update of that goroutine.
	extra     []*keyLock[W] // extra holds the locks that the goroutine has acquired for the other members.
	extraKeys int           // extraKeys counts those locks, and the locks that the other members hold themselves.
}

// combine executes the update u in one batch with the queued updates that can join it. It then wakes the callers of the
// executed updates, and requeues the remaining updates. The caller holds all of u's locks.
func (c *Combiner[W]) combine(u *waiter[W], execute func(func() []W) int, onPanic func(W)) {
	b, updates := batch[W]{members: []*waiter[W]{u}}, []W(nil)
	n := 0
	defer func() {
		release(b.extra) // This comes first, because only the members keep these locks pinned.
		if n == 0 {      // n is still 0 only if the execute callback panicked
			n = len(b.members)
			for _, u := range b.members {
				onPanic(u.update)
			}
		}
		for _, u := range b.members[:n] {
			close(u.done)
		}
		for _, u := range slices.Backward(b.members[n:]) {
			u.locks[u.held].requeue(u)
		}
	}()
	n = execute(func() []W {
		for _, l := range u.locks {
			b.takeFrom(l)
		}
		for _, u := range b.members[len(updates):] {
			updates = append(updates, u.update)
		}
		return updates
	})
	// If updates did not fit into this batch, waiting for more would gain nothing.
	if c.RoundTrip != nil && n == len(b.members) {
		if took := c.RoundTrip(u.update); took > 0 {
			c.locks.delayNextBatch(u.locks, took, n)
		}
	}
}

// takeFrom moves the updates that can join b from l's queue to the end of b.
func (b *batch[W]) takeFrom(l *keyLock[W]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u, n := l.waiting.First(), 0; u != nil && n < maxScan; n++ {
		next := l.waiting.Next(u)
		if b.tryLockFor(u) {
			l.waiting.Remove(u)
			b.members, u.queued = append(b.members, u), false
		}
		u = next
	}
}

// tryLockFor acquires all locks that u needs and that neither u nor b holds, and reports whether it did. It acquires
// none if one of them is taken, or if b would exceed maxExtraKeys.
func (b *batch[W]) tryLockFor(u *waiter[W]) bool {
	before, keys := len(b.extra), b.extraKeys+u.held
	if keys > maxExtraKeys {
		return false
	}
	for _, l := range u.locks[u.held:] {
		if _, ok := slices.BinarySearchFunc(b.members[0].locks, l, compareLocks); ok || slices.Contains(b.extra, l) {
			continue
		}
		keys++
		if keys > maxExtraKeys || !l.tryLock() {
			release(b.extra[before:])
			b.extra = b.extra[:before]
			return false
		}
		b.extra = append(b.extra, l)
	}
	b.extraKeys = keys
	return true
}

func compareLocks[W any](a, b *keyLock[W]) int { return cmp.Compare(a.hash, b.hash) }
