// Package combiner serializes updates per key. The goroutine that holds the key locks also executes the queued updates
// of the same keys, as one batch, so many updates take the time of one. The technique is flat combining (Hendler,
// Incze, Shavit and Tzafrir, 2010).
//
// # Invariants
//
//  1. While an update is executed, each of its key locks is held by its own goroutine or by the goroutine that executes
//     the batch. An update has one lock per key, up to maxLocks.
//  2. A goroutine waits for key locks only in ascending order of key hash, so there is no deadlock.
//  3. An update is queued only on the lock for which it is waiting. The goroutine that removes the update from that
//     queue owns it, so no update is executed twice.
//  4. A lock holder takes only queued updates whose missing locks it holds, or can acquire without waiting. Before it
//     unlocks their queue's lock, it marks each of them as done or returns it to the front of that queue.
//  5. Do returns false only if the update was not executed and never will be. Once another goroutine has taken the
//     update, Do waits for the outcome even if its context expires.
//  6. A panic during a batch releases the locks and fails every update of the batch, so no caller is left waiting.
package combiner

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
)

// maxLocks limits the number of key locks that one update takes. An update of more keys locks only the keys with the
// lowest hashes. This is safe, because the locks are only an optimization: the caller detects conflicting writes by
// checking versions when it commits.
const maxLocks = 256

// A Combiner serializes updates of type W per key, and executes queued updates in batches. Create one with [New].
type Combiner[W any] struct {
	// RoundTrip, if not nil, is called with the first update of each batch that has been executed. If the result is
	// positive, it is the batch's latency, and the next batch of the same key may wait briefly for the callers of this
	// batch to return; see [groupcommit.Delay]. Set it before the first call of Do.
	RoundTrip func(first W) time.Duration

	locks lockTable[W]
}

// A keyLock is the lock of one key. It also has a queue of the updates that are waiting for it.
type keyLock[W any] struct {
	held    chan struct{} // a semaphore: contains one element while the lock is held
	mu      sync.Mutex
	waiting ilist.List[waiter[W], *waiter[W]]

	// delayOver, if not nil, is closed when the key's next batch may start. Only the holder of the lock uses the field.
	delayOver <-chan struct{}

	hash uint64 // the hash of the key
	// users counts the Do calls that hold or wait for this lock, plus one during a delay. It is guarded by the mutex of
	// the lock table's shard.
	users int
}

type waiter[W any] struct {
	update W
	locks  []*keyLock[W]  // the locks that the update needs, in acquisition order (ascending key hash)
	held   int            // how many of locks the update's own goroutine has acquired
	done   chan struct{}  // closed when the update has been executed
	inline [2]*keyLock[W] // backing array for locks, which avoids an allocation for up to two keys

	// The remaining fields are guarded by the mutex of locks[held].
	queued bool
	ilist.Links[waiter[W]]
}

// New returns a Combiner that is safe for concurrent use.
func New[W any]() *Combiner[W] {
	c := new(Combiner[W])
	for i := range c.locks.shards {
		s := &c.locks.shards[i]
		s.delay.Wake = s.delayTimedOut
	}
	return c
}

// Do executes update while holding the locks of the keys in keyHashes, which must not be empty. It returns false if ctx
// expires before execution starts. Do may reorder and overwrite keyHashes.
//
// The goroutine that acquires the locks calls its own execute function, so update may be executed by another call of
// Do. execute receives a function that returns the current batch: the lock holder's update, followed by the queued
// updates that can join it (invariant 4). Calling that function again appends the updates that have arrived since.
// execute returns how many updates of the batch it has executed, at least one; the remaining updates go back to the
// queue. If execute panics, onPanic is called for every update of the batch.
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
	defer func() { release(u.locks[:u.held]) }()
	for ; u.held < len(u.locks); u.held++ {
		l := u.locks[u.held]
		if l.tryLock() { // This fast path avoids calling ctx.Done, which may start a timer.
			continue
		}
		l.enqueue(u)
		if locked, done := l.wait(ctx, u); !locked {
			return done
		}
		if !l.dequeue(u) { // The previous holder of l has executed this update.
			<-l.held
			return true
		}
	}
	awaitDelays(u.locks)
	c.combine(u, execute, onPanic)
	return true
}

// tryLock acquires l if it is free, and reports whether it did.
func (l *keyLock[W]) tryLock() bool {
	select {
	case l.held <- struct{}{}:
		return true
	default:
		return false
	}
}

// wait blocks until one of three things happens:
//   - The caller acquires l. Then locked is true.
//   - Another goroutine has executed the update u. Then done is true.
//   - ctx expires while u is still queued. Then both are false.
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

func release[W any](held []*keyLock[W]) {
	for _, l := range held {
		<-l.held
	}
}

func (l *keyLock[W]) enqueue(u *waiter[W]) {
	l.mu.Lock()
	l.waiting.Push(u)
	u.queued = true
	l.mu.Unlock()
}

// requeue puts u back at the front of l's queue, after u was taken into a batch but not executed.
func (l *keyLock[W]) requeue(u *waiter[W]) {
	l.mu.Lock()
	l.waiting.PushFront(u)
	u.queued = true
	l.mu.Unlock()
}

// dequeue removes u from l's queue, and reports whether u was still queued.
func (l *keyLock[W]) dequeue(u *waiter[W]) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !u.queued {
		return false
	}
	l.waiting.Remove(u)
	u.queued = false
	return true
}

// SharedContext returns a context for a batch of updates. It is done only when all of contexts are done, so that no
// update fails because another update has an earlier deadline.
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

// lastDeadline returns the latest deadline of the contexts. ok is false if any context has no deadline.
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
