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
type Turns[W any] struct{ lines lockTable[W] }

// A line is the lock of one key, with the queue of the updates for which it is the first lock.
type line[W any] struct {
	turn    chan struct{} // holds an element while somebody has the turn
	mu      sync.Mutex
	waiting []*waiter[W]

	hash  uint64 // of the key
	users int    // how many calls of Do use the line; guarded by the shard of the lockTable
}

type waiter[W any] struct {
	work  W
	lines []*line[W]    // that it needs, in ascending order of their hashes, which is how all take them
	done  chan struct{} // closed when the work has been carried out
	few   [2]*line[W]   // lines, mostly
}

// New makes Turns for any number of callers.
func New[W any]() *Turns[W] { return new(Turns[W]) }

// Do has a work carried out when nobody else changes the things that it is about, which are given by their hashes. It
// returns false if ctx ended before that had begun. It may reorder and overwrite things.
//
// carryOut is given a function that returns works which are about no other things than these: at first this one, behind
// it others that wait. Called again, the function adds those that have come since. carryOut returns how many works it
// has carried out, at least one; the rest wait on. It may also be called by another call of Do, with this work among
// the others. If it panics, spoil is called with each of these works.
func (t *Turns[W]) Do(ctx context.Context, things []uint64, work W, carryOut func(all func() []W) int,
	spoil func(W)) bool {
	u := &waiter[W]{work: work, done: make(chan struct{})}
	u.lines = u.few[:0]
	slices.Sort(things)
	things = slices.Compact(things)
	for _, hash := range things[:min(len(things), maxLocks)] {
		u.lines = append(u.lines, t.lines.pin(hash))
	}
	defer t.lines.unpin(u.lines)
	first := u.lines[0]
	first.add(u)
	select {
	case first.turn <- struct{}{}: // without asking ctx for a channel, which may cost a timer
	default:
		if mine, done := first.wait(ctx, u); !mine {
			return done
		}
	}
	if !first.leave(u) { // another has carried it out, or does so now
		<-first.turn
		<-u.done
		return true
	}
	for i, l := range u.lines[1:] {
		select {
		case l.turn <- struct{}{}:
		default:
			select {
			case l.turn <- struct{}{}:
			case <-ctx.Done():
				t.release(u.lines[:i+1])
				return false
			}
		}
	}
	defer t.release(u.lines)
	t.use(u, carryOut, spoil)
	return true
}

// wait waits for the turn, or until the work has been carried out, or until ctx ends before that has begun.
func (l *line[W]) wait(ctx context.Context, u *waiter[W]) (turn, done bool) {
	for ended := ctx.Done(); ; ended = nil {
		select {
		case <-u.done:
			return false, true
		case l.turn <- struct{}{}:
			return true, false
		case <-ended:
			if l.leave(u) {
				return false, false
			}
		}
	}
}

func (t *Turns[W]) release(held []*line[W]) {
	for _, l := range held {
		<-l.turn
	}
}

// use uses the turn: works are carried out.
func (t *Turns[W]) use(u *waiter[W], carryOut func(func() []W) int, spoil func(W)) {
	all, works := []*waiter[W]{u}, []W(nil)
	n := 0
	defer func() {
		if n == 0 { // a panic
			n = len(all)
			for _, u := range all {
				spoil(u.work)
			}
		}
		for _, u := range all[:n] {
			close(u.done)
		}
		for _, u := range slices.Backward(all[n:]) {
			u.lines[0].giveBack(u)
		}
	}()
	n = carryOut(func() []W {
		for _, l := range u.lines {
			all = l.take(all, u.lines)
		}
		for _, u := range all[len(works):] {
			works = append(works, u.work)
		}
		return works
	})
}

func (l *line[W]) add(u *waiter[W]) {
	l.mu.Lock()
	l.waiting = append(l.waiting, u)
	l.mu.Unlock()
}

// take takes all out of the line that need no other lines than those that are held.
func (l *line[W]) take(all []*waiter[W], held []*line[W]) []*waiter[W] {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.DeleteFunc(l.waiting, func(u *waiter[W]) bool {
		for _, needed := range u.lines {
			if _, ok := slices.BinarySearchFunc(held, needed, compareLines); !ok {
				return false
			}
		}
		all = append(all, u)
		return true
	})
	return all
}

func compareLines[W any](a, b *line[W]) int { return cmp.Compare(a.hash, b.hash) }

// giveBack puts one who was taken, and whose work was not carried out, at the front of the line.
func (l *line[W]) giveBack(u *waiter[W]) {
	l.mu.Lock()
	l.waiting = slices.Insert(l.waiting, 0, u)
	l.mu.Unlock()
}

// leave takes one out of the line who is still there.
func (l *line[W]) leave(u *waiter[W]) bool {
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
func Together(all []context.Context) (context.Context, context.CancelFunc) {
	if len(all) == 1 {
		return all[0], func() {}
	}
	return lasting(all)
}

func lasting(all []context.Context) (ctx context.Context, cancel context.CancelFunc) {
	ctx = context.WithoutCancel(all[0])
	if end, ok := lastDeadline(all); ok {
		ctx, cancel = context.WithDeadline(ctx, end)
	} else {
		ctx, cancel = context.WithCancel(ctx)
	}
	go func() {
		for _, one := range all {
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
func lastDeadline(all []context.Context) (end time.Time, ok bool) {
	for _, ctx := range all {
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
