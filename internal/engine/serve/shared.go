package serve

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/access"
)

// Shared batches of reads
//
// A client with its own connection has one request in flight, so the batches of one connection (batch.go) do not help
// it. The server therefore also batches reads across connections. A read that joins such a batch needs no goroutine of
// its own, and wakes none. The invariants are:
//
//  1. A batch is closed before DoBatch is called. A read that arrives later waits for the next call, so its response
//     never rests on store work that began before the read arrived.
//  2. A read joins a batch only when it would otherwise have started. It stays the head of its connection's queue, so
//     later requests with the same ordering key still wait for it.
//  3. No connection can fail or block a batch. The batch has its own context, and its responses are written without
//     waiting for a client.
//  4. A waiting batch holds at most maxSharedReads reads, each with a different Call.ShareKey.
//  5. A batch that is stuck, for example on an unreachable node, delays the next batch by at most maxSharedWait.

const (
	// maxSharedReads is the size of a full batch. A full batch starts immediately, even if other batches are executing.
	maxSharedReads = 64
	// maxSharedWait is how long a batch may execute before the next batch starts beside it.
	maxSharedWait = 10 * time.Millisecond
)

// sharedReads collects the reads of different connections into batches, and executes the batches on workers.
type sharedReads struct {
	workers *workers
	ctx     context.Context // the parent of every batch's context
	cancel  context.CancelFunc
	// maxRunners is the number of batches that may execute concurrently before further reads have to wait. It leaves
	// half of the CPUs to the goroutines that read the connections.
	maxRunners int

	mu      sync.Mutex
	waiting sharedBatch
	runners int // the number of workers that will take the waiting batch when they are free
}

// A sharedBatch is a list of reads from different connections.
type sharedBatch struct {
	owner    *sharedReads
	requests []Request
	keys     []uint64 // the Call.ShareKey of each request
}

func (q *sharedReads) init(w *workers) {
	q.workers = w
	q.maxRunners = max(1, runtime.GOMAXPROCS(0)/2)
	q.waiting.owner = q
	q.ctx, q.cancel = context.WithCancel(context.Background())
}

// share adds call to the server's next shared batch, and reports whether it did so. If it returns false, the caller
// must start call by itself. The only request in flight on the server gains nothing from a batch, and is not added.
func (call *Call) share() bool {
	s := call.c.s
	return call.ShareKey != 0 && s.counters.inFlight.Load() > 1 && s.shared.add(call)
}

// add appends call to the waiting batch, and starts a worker if necessary. It returns false if the batch already has a
// read with the same Call.ShareKey.
func (q *sharedReads) add(call *Call) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := &q.waiting
	if slices.Contains(b.keys, call.ShareKey) {
		return false
	}
	call.inSharedBatch = true
	b.requests, b.keys = append(b.requests, call.request), append(b.keys, call.ShareKey)
	switch {
	case len(b.requests) == maxSharedReads:
		q.workers.run(*b)
		*b = sharedBatch{owner: q}
	case len(b.requests) == 1 && q.runners < q.maxRunners:
		q.runners++
		q.workers.run(q)
	}
	return true
}

// run executes one waiting batch after another, until no read is waiting. If a batch takes longer than
// maxSharedWait, another worker takes over the waiting reads, and run returns after that batch.
func (q *sharedReads) run() {
	b := sharedBatch{owner: q}
	for {
		q.mu.Lock()
		if len(q.waiting.requests) == 0 {
			q.runners--
			q.mu.Unlock()
			return
		}
		b, q.waiting = q.waiting, b
		q.mu.Unlock()
		takeOver := time.AfterFunc(maxSharedWait, func() { q.workers.run(q) })
		b.run()
		if !takeOver.Stop() {
			return
		}
		clear(b.requests)
		b.requests, b.keys = b.requests[:0], b.keys[:0]
	}
}

// run executes the reads of b, except those that have timed out while they waited. It implements task.
func (b sharedBatch) run() {
	var latest time.Time
	live := b.requests[:0]
	for _, r := range b.requests {
		k := r.call()
		if !k.start() {
			k.fail(failure{r})
			continue
		}
		live = append(live, r)
		if deadline, _ := k.ctx.Deadline(); deadline.After(latest) {
			latest = deadline
		}
	}
	if len(live) == 0 {
		return
	}
	// A node needs a read's client only to see whether the server has a Guard, so any client will do.
	ctx, cancel := context.WithDeadline(access.WithClients(b.owner.ctx, live[0].call().c.Client()), latest)
	defer cancel()
	for _, r := range live[0].(Batched).DoBatch(ctx, live) {
		b.owner.workers.run(r.call())
	}
}
