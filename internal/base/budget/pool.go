package budget

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
)

// overtakingShare sets which requests may skip the queue for memory: those that need at most 1/overtakingShare of the
// pool.
const overtakingShare = 64

// allowanceShare limits the allowances beside a pool to 1/allowanceShare of its size.
const allowanceShare = 8

// claimDelay is how long a request waits for free memory before it takes memory from another client; see Pool.claim.
const claimDelay = 250 * time.Millisecond

// A Pool is a number of bytes that concurrent requests share. All methods may be called concurrently.
type Pool struct {
	*sharedPool
	holder *fair.Holder // the connection to which this Pool accounts the bytes, or nil; see Budget.For
}

type sharedPool struct {
	maxLimit   int
	available  func() int   // available returns the pool's share of what a Neighbor leaves. It may be nil.
	kept       atomic.Int64 // the bytes that have been taken with Keep
	allowances atomic.Int64 // the number of leases that have their Allowance
	// isForQueues is true if the leases on this pool hold what a connection has queued. They never wait, so Lease.Grow
	// is like TryTake. They always have their Allowance, because the connection accounts for it.
	isForQueues bool
	taken       fair.Quota

	mu      sync.Mutex
	tickets uint64    // the last sequence number given to a request; orders requests by age
	waiters []*waiter // the requests that are waiting for memory, oldest first
}

type waiter struct {
	holder  *fair.Holder
	ticket  uint64
	size    int
	granted chan struct{}
}

// NewPool returns a pool of limit bytes.
func NewPool(limit int) *Pool { return &Pool{sharedPool: &sharedPool{maxLimit: limit}} }

// Limit returns the current size of the pool.
func (p *Pool) Limit() int {
	if p.available == nil {
		return p.maxLimit
	}
	return min(p.maxLimit, p.available()+int(p.kept.Load()))
}

// MaxLimit returns the size of the pool when it has not shrunk.
func (p *Pool) MaxLimit() int { return p.maxLimit }

// Used returns the number of bytes that are taken.
func (p *Pool) Used() int { return p.taken.Used() }

// Waiting returns the number of requests that wait for memory.
func (p *Pool) Waiting() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiters)
}

// Lease returns an empty lease on the pool.
func (p *Pool) Lease() Lease { return Lease{pool: p} }

// Take blocks until n bytes are free, and takes them from the pool. The caller must not already hold memory of this
// pool, and must return the bytes with [Pool.Give]. The error is [ErrBusy] or [ErrTooLarge].
func (p *Pool) Take(ctx context.Context, n int) error {
	if n > p.Limit() {
		return ErrTooLarge
	}
	var ticket uint64
	if p.try(n, n, &ticket) {
		return nil
	}
	return p.wait(ctx, n, ticket)
}

// TryTake takes n bytes that are free now or belong to a client name that holds more, and reports whether it did. It
// never blocks, so the caller may already hold memory of this pool. The caller must return the bytes with [Pool.Give].
func (p *Pool) TryTake(n int) bool {
	var ticket uint64
	return p.try(n, n, &ticket) || p.claim(n)
}

// Keep is like TryTake, for long-lived state such as subscriptions. In a pool that has shrunk, these bytes do not
// reduce the room for requests. The caller must return the bytes with [Pool.GiveKept].
func (p *Pool) Keep(n int) bool {
	p.kept.Add(int64(n))
	ok := p.TryTake(n)
	if !ok {
		p.kept.Add(-int64(n))
	}
	return ok
}

// GiveKept returns to the pool n bytes that were obtained from [Pool.Keep].
func (p *Pool) GiveKept(n int) {
	p.kept.Add(-int64(n))
	p.Give(n)
}

// Give returns to the pool n bytes that were obtained from [Pool.Take], [Pool.TryTake] or [Lease.Detach].
func (p *Pool) Give(n int) {
	if n == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken.Give(p.holder, n)
	p.grant()
}

// try takes n bytes from the pool without blocking, and reports whether it succeeded. The parameter total is how many
// bytes the request would then hold. *ticket is the request's place in line for memory; if it is 0, try assigns the
// next place.
func (p *Pool) try(n, total int, ticket *uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if *ticket == 0 {
		p.tickets++
		*ticket = p.tickets
	}
	limit := p.Limit()
	behind := len(p.waiters) > 0 && p.waiters[0].ticket < *ticket && total > limit/overtakingShare
	return !behind && p.taken.Take(p.holder, n, limit)
}

// claim takes n bytes ahead of all waiters, and reports whether it succeeded. If the bytes are not free, it takes them
// from a client that holds more memory than the caller's client; see [fair.Quota.Claim].
func (p *Pool) claim(n int) bool { return p.holder != nil && p.taken.Claim(p.holder, n, p.Limit()) }

// wait blocks until all older waiters have been served and n bytes are free, and takes those bytes. It returns ErrBusy
// if ctx is canceled or half of the time until ctx's deadline has passed, and the bytes cannot be claimed then.
func (p *Pool) wait(ctx context.Context, n int, ticket uint64) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	if ctx.Err() != nil {
		return ErrBusy
	}
	w := &waiter{holder: p.holder, ticket: ticket, size: n, granted: make(chan struct{})}
	p.mu.Lock()
	at, _ := slices.BinarySearchFunc(p.waiters, w, func(a, b *waiter) int { return cmp.Compare(a.ticket, b.ticket) })
	p.waiters = slices.Insert(p.waiters, at, w)
	p.grant()
	p.mu.Unlock()
	defer time.AfterFunc(claimDelay, func() { p.evictFor(w) }).Stop()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// The waiter w is no longer in the queue, which means that it got its memory just as ctx expired.
	if at = slices.Index(p.waiters, w); at < 0 {
		return nil
	}
	p.waiters = slices.Delete(p.waiters, at, at+1)
	defer p.grant()
	if ctx.Err() == context.DeadlineExceeded && p.claim(n) {
		return nil
	}
	return ErrBusy
}

// evictFor serves w ahead of the older waiters, if the pool lacks the memory for w and Pool.claim can take that memory
// from another client.
func (p *Pool) evictFor(w *waiter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := slices.Index(p.waiters, w); at >= 0 && w.size > p.Limit()-p.Used() && p.claim(w.size) {
		p.waiters = slices.Delete(p.waiters, at, at+1)
		close(w.granted)
		p.grant()
	}
}

// grant serves the oldest waiters for which there is memory. The caller holds mu.
func (p *Pool) grant() {
	for len(p.waiters) > 0 {
		w := p.waiters[0]
		// If the pool has become too small for w, then w runs alone. It would otherwise block all younger waiters.
		alone := min(p.maxLimit, w.size+int(p.kept.Load()))
		if !p.taken.Take(w.holder, w.size, max(p.Limit(), alone)) {
			return
		}
		close(w.granted)
		p.waiters = slices.Delete(p.waiters, 0, 1)
	}
}
