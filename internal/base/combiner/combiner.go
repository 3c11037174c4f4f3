// Package combiner has changes of the same things wait for each other. Whoever has the turn also carries out the changes
// that wait for it, as far as they are about the same things. So many changes take the time of one.
package combiner

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// maxLocks limits the locks that one update takes. An update of more keys locks only those with the lowest hashes. That
// is safe, since the locks only avoid conflicts: the conditions of the commit decide.
const maxLocks = 256

// Turns are those of works of type W. Make them with [New].
type Combiner[W any] struct{ locks lockTable[W] }

// A line is the lock of one key, with the queue of the updates for which it is the first lock.
type keyLock[W any] struct {
	held    chan struct{} // holds an element while somebody has the turn
	mu      sync.Mutex
	waiting []*waiter[W]

	hash  uint64 // of the key
	users int    // how many calls of Do use the line; guarded by the shard of the lockTable
}

type waiter[W any] struct {
	update W
	locks  []*keyLock[W]  // that it needs, in ascending order of their hashes, which is how all take them
	done   chan struct{}  // closed when the work has been carried out
	inline [2]*keyLock[W] // lines, mostly
}

// New makes Turns for any number of callers.
func New[W any]() *Combiner[W] { return new(Combiner[W]) }

// Do has a work carried out when nobody else changes the things that it is about, which are given by their hashes. It
// returns false if ctx ended before that had begun. It may reorder and overwrite things.
//
// carryOut is given a function that returns works which are about no other things than these: at first this one, behind
// it others that wait. Called again, the function adds those that have come since. carryOut returns how many works it
// has carried out, at least one; the rest wait on. It may also be called by another call of Do, with this work among
// the others. If it panics, spoil is called with each of these works.
func (c *Combiner[W]) Do(ctx context.Context, keyHashes []uint64, update W, execute func(all func() []W) int,
	onPanic func(W)) bool {
	u := &waiter[W]{update: update, done: make(chan struct{})}
	u.locks = u.inline[:0]
	slices.Sort(keyHashes)
	keyHashes = slices.Compact(keyHashes)
	for _, hash := range keyHashes[:min(len(keyHashes), maxLocks)] {
		u.locks = append(u.locks, c.locks.pin(hash))
	}
	defer c.locks.unpin(u.locks)
	first := u.locks[0]
	first.enqueue(u)
	select {
	case first.held <- struct{}{}: // without asking ctx for a channel, which may cost a timer
	default:
		if locked, done := first.wait(ctx, u); !locked {
			return done
		}
	}
	if !first.dequeue(u) { // another has carried it out, or does so now
		<-first.held
		<-u.done
		return true
	}
	for i, l := range u.locks[1:] {
		select {
		case l.held <- struct{}{}:
		default:
			select {
			case l.held <- struct{}{}:
			case <-ctx.Done():
				c.release(u.locks[:i+1])
				return false
			}
		}
	}
	defer c.release(u.locks)
	c.combine(u, execute, onPanic)
	return true
}

// wait waits for the turn, or until the work has been carried out, or until ctx ends before that has begun.
func (l *keyLock[W]) wait(ctx context.Context, u *waiter[W]) (locked, done bool) {
	for ctxDone := ctx.Done(); ; ctxDone = nil {
		select {
		case <-u.done:
			return false, true
		case l.held <- struct{}{}:
			return true, false
		case <-ctxDone:
			if l.dequeue(u) {
				return false, false
			}
		}
	}
}

func (c *Combiner[W]) release(held []*keyLock[W]) {
	for _, l := range held {
		<-l.held
	}
}

// use uses the turn: works are carried out.
func (c *Combiner[W]) combine(u *waiter[W], execute func(func() []W) int, onPanic func(W)) {
	batch, updates := []*waiter[W]{u}, []W(nil)
	n := 0
	defer func() {
		if n == 0 { // a panic
			n = len(batch)
			for _, u := range batch {
				onPanic(u.update)
			}
		}
		for _, u := range batch[:n] {
			close(u.done)
		}
		for _, u := range slices.Backward(batch[n:]) {
			u.locks[0].requeue(u)
		}
	}()
	n = execute(func() []W {
		for _, l := range u.locks {
			batch = l.takeCovered(batch, u.locks)
		}
		for _, u := range batch[len(updates):] {
			updates = append(updates, u.update)
		}
		return updates
	})
}

func (l *keyLock[W]) enqueue(u *waiter[W]) {
	l.mu.Lock()
	l.waiting = append(l.waiting, u)
	l.mu.Unlock()
}

// take takes all out of the line that need no other lines than those that are held.
func (l *keyLock[W]) takeCovered(all []*waiter[W], held []*keyLock[W]) []*waiter[W] {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(u *waiter[W]) bool {
		for _, needed := range u.locks {
			if _, ok := slices.BinarySearchFunc(held, needed, compareLocks); !ok {
				return false
			}
		}
		all = append(all, u)
		return true
	})
	return all
}

func compareLocks[W any](a, b *keyLock[W]) int { return cmp.Compare(a.hash, b.hash) }

// giveBack puts one who was taken, and whose work was not carried out, at the front of the line.
func (l *keyLock[W]) requeue(u *waiter[W]) {
	l.mu.Lock()
	l.waiting = slices.Insert(l.waiting, 0, u)
	l.mu.Unlock()
}

// leave takes one out of the line who is still there.
func (l *keyLock[W]) dequeue(u *waiter[W]) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.waiting, u)
	if i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	return i >= 0
}

// Together is a context for works that are carried out together. It lasts as long as the last of theirs, so that none
// fails because another has little time left.
func SharedContext(contexts []context.Context) (context.Context, context.CancelFunc) {
	if len(contexts) == 1 {
		return contexts[0], func() {}
	}
	return mergeContexts(contexts)
}

func mergeContexts(contexts []context.Context) (ctx context.Context, cancel context.CancelFunc) {
	ctx = context.WithoutCancel(contexts[0])
	if end, ok := lastDeadline(contexts); ok {
		ctx, cancel = context.WithDeadline(ctx, end)
	} else {
		ctx, cancel = context.WithCancel(ctx)
	}
	go func() {
		for _, one := range contexts {
			select {
			case <-one.Done():
			case <-ctx.Done():
				return
			}
		}
		cancel()
	}()
	return ctx, cancel
}

// lastDeadline is the latest deadline of the contexts, if all have one.
func lastDeadline(contexts []context.Context) (end time.Time, ok bool) {
	for _, ctx := range contexts {
		t, ok := ctx.Deadline()
		if !ok {
			return end, false
		}
		if t.After(end) {
			end = t
		}
	}
	return end, true
}
