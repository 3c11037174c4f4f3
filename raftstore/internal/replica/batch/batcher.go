// Package batch gathers the operations that reach a leader into log entries.
//
// Operations wait in two lanes, so that small ones don't wait for all the large ones that came before. An entry has
// operations of one lane, in the order in which they came. Whatever arrives while earlier entries are under way goes
// into the next one, which also waits a moment for callers that come back (comeback.go).
//
// A large entry is under way by itself. After it, small operations that have waited meanwhile go first, for as long as
// that entry took. So a small operation waits for one large entry, and either lane has half of the time if it needs it.
package batch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// What a [Waiter] hears of operations that have no result.
var (
	// ErrRetry means that a request was not carried out, and will not be: ask again, under the same identity.
	ErrRetry = errors.New("not carried out here")
	// ErrLost is an ErrRetry for a request that may have been carried out, or may still be.
	ErrOutcomeUnknown = fmt.Errorf("%w, as far as is known", ErrRetry)
	// ErrBusy is an ErrRetry of a request that would have to wait for very long.
	ErrBusy = fmt.Errorf("%w: too many wait", ErrRetry)
	// ErrFull means that a request was not carried out because disks are nearly full.
	ErrFull = errors.New("there is no room on the disks")
)

const (
	// maxLargeEntryBytes is the most bytes of an entry with large operations, unless one operation alone has more.
	maxLargeEntryBytes = 1 << 20
	// maxPause is the longest turn of small operations, and the longest pause. An entry may have taken much longer
	// because the process was stopped.
	maxPause = 100 * time.Millisecond
	// noPauseAfter: there are no pauses while an operation has waited for so long. With a pause and two entries, large
	// ones at that, it is carried out within a second.
	noPauseAfter = 500 * time.Millisecond
	// maxPauseFactor is in times of what the entry before took.
	maxPauseFactor = 3
	// maxDrainPause is the longest pause that enforces [Admission].Rate. It is well below the queue timeout.
	maxDrainPause = 500 * time.Millisecond
)

// A Waiter hears, once, what became of its operations: the result of each, or ErrRetry, ErrBusy, ErrLost or ErrFull for
// all of them. It must not block.
type Waiter func([]entry.Result, error)

// An Admission decides which operations may store data while disks are nearly full. Its methods must not block, and
// must not call the Batcher.
type Admission interface {
	// Admit reports whether op, which stores data, may be proposed.
	Admit(op *entry.Op) bool
	// Rate returns how many bytes per second admitted operations may write. It is positive.
	Rate() int64
}

// Options are what [New] builds a Batcher from.
type Options struct {
	Raft      Proposer
	Timestamp func() uint64 // of the next entry
	Level     func() int    // of the next entry; see package level
	// Observe is told of each entry, how long its first operation waited for it, and how long it took from then on.
	Observe  func(operations, bytes int, waited, took time.Duration)
	Capacity uint64 // the most sessions, for the entries' headers; 0: no limit
	MaxBytes uint64 // the same for their bytes
	Limit    int    // bytes of an entry with small operations
	InFlight int    // entries under way at a time
	Waiting  int    // bytes of operations that may wait; 0: maxWaitingBytes
	LogBytes int64  // the growth after which the log is cut; the entries under way stay below it

	Admission Admission // nil admits nothing
}

// A Batcher gathers operations into log entries on the leader. Make one with [New]. All methods may be called at once.
type Batcher struct {
	opts Options

	mu            sync.Mutex
	small, large  lane
	inFlight      int  // entries under way
	largeInFlight bool // one of them is large: no other is sent
	smallFirst    priorityWindow
	pausedUntil   time.Time // no entry is sent until then; see Leave
	delay         groupCommitDelay
	closed        bool

	diskFull  atomic.Bool
	rateLimit atomic.Int64 // see Leave

	kick chan struct{}
	done chan struct{}
	wg   sync.WaitGroup
}

// A turn is that of the small operations after a large entry: those that came before it go first until its end.
type priorityWindow struct{ began, ends time.Time }

// A Proposer is a [raftnode.Node].
type Proposer interface {
	Propose(data []byte, behind ...[]byte) (wait func() ([]entry.Result, error))
}

// New starts a Batcher.
func New(opts Options) *Batcher {
	maxBytes := cmp.Or(opts.Waiting, maxWaitingBytes) / 2
	large := max(opts.Limit, min(maxLargeEntryBytes, int(opts.LogBytes)/(opts.InFlight+1)))
	b := &Batcher{
		opts:  opts,
		small: lane{limit: opts.Limit, maxBytes: maxBytes},
		large: lane{limit: large, maxBytes: maxBytes},
		kick:  make(chan struct{}, 1),
		done:  make(chan struct{}),
	}
	b.delay.wake = b.nudge
	go b.run()
	return b
}

// Close ends the batcher when Raft begins to stop: everything that waits is told to retry.
func (b *Batcher) Close() {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return
	}
	b.closed = true
	var left []*Proposal
	for _, l := range []*lane{&b.small, &b.large} {
		for p := l.First(); p != nil; p = l.First() {
			l.dequeue(p)
			left = append(left, p)
		}
	}
	b.mu.Unlock()
	reject(left, ErrRetry)
	b.nudge()
	<-b.done
	b.wg.Wait()
}

// Submit takes operations that belong into one log entry, one directly after the other. w hears of them, from another
// goroutine or this one. ops must stay as they are until w has heard, or Withdraw has been called with the result,
// which is nil if w has heard already.
func (b *Batcher) Submit(ops []entry.Op, w Waiter) *Proposal {
	p := &Proposal{ops: ops, count: len(ops), size: sizeOf(ops), waiter: w}
	l := &b.small
	if p.size > fair.Large || ops[0].Kind == entry.Stage { // those of a restore always are
		l = &b.large
	}
	err := ErrFull
	if !b.refuses(ops) {
		err = b.enqueue(l, p)
	}
	if err != nil {
		p.waiter(nil, err)
		return nil
	}
	return p
}

// Propose sees to it that a log entry is committed, an empty one unless operations wait. w, unless nil, hears when it
// has been applied.
func (b *Batcher) Propose(w Waiter) {
	if w == nil {
		w = func([]entry.Result, error) {}
	}
	p := &Proposal{waiter: w}
	if err := b.enqueue(&b.small, p); err != nil {
		p.waiter(nil, err)
	}
}

// Settle waits until the operations that were submitted before are carried out, but for large ones, or ctx ends.
func (b *Batcher) Settle(ctx context.Context) {
	b.mu.Lock()
	idle := b.inFlight == 0 && b.small.First() == nil
	b.mu.Unlock()
	if idle {
		return
	}
	done := make(chan struct{})
	b.Propose(func([]entry.Result, error) { close(done) })
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// join puts operations into a lane.
func (b *Batcher) enqueue(l *lane, p *Proposal) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return ErrRetry
	}
	p.queuedAt = time.Now()
	if err := l.enqueue(p); err != nil {
		return err
	}
	if b.next(p.queuedAt) != nil {
		b.nudge()
	}
	return nil
}

// Withdraw takes operations back. Their waiter hears nothing then. It is false when they have left the lane before, and
// may be carried out.
func (b *Batcher) Withdraw(p *Proposal) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p.lane == nil {
		return false
	}
	p.lane.dequeue(p)
	return true
}

// SetDiskFull sets whether disks are nearly full. While they are, operations that store data fail with ErrFull, unless
// Options.Admission admits them.
func (b *Batcher) SetDiskFull(full bool) { b.diskFull.Store(full) }

// Leave has the batcher leave the nodes time for other entries than new ones: so many bytes a second are written at
// most, 0 for as many as can be. A pause after an entry is at most maxPauseFactor times as long as the entry took, and
// there is none while an operation has waited for long.
func (b *Batcher) SetRateLimit(bytesPerSecond int64) { b.rateLimit.Store(bytesPerSecond) }

// rest is the pause after an entry. Called with mu held.
func (b *Batcher) rateLimitPause(now time.Time, bytes int, took time.Duration) time.Duration {
	bound := b.rateLimit.Load()
	if bound == 0 || b.longestWait(now) >= noPauseAfter {
		return 0
	}
	due := time.Duration(float64(bytes) / float64(bound) * float64(time.Second))
	return max(0, min(due-took, maxPauseFactor*took, maxPause))
}

// waited is how long the operation has waited that came first. Called with mu held.
func (b *Batcher) longestWait(now time.Time) (longest time.Duration) {
	for _, l := range []*lane{&b.small, &b.large} {
		if p := l.First(); p != nil {
			longest = max(longest, now.Sub(p.queuedAt))
		}
	}
	return longest
}

// refuses reports whether one of the operations would store data for which there is no room.
func (b *Batcher) refuses(ops []entry.Op) bool {
	if !b.diskFull.Load() {
		return false
	}
	for i := range ops {
		if ops[i].Stores() && (b.opts.Admission == nil || !b.opts.Admission.Admit(&ops[i])) {
			return true
		}
	}
	return false
}

// drainPause returns the pause after x that keeps admitted operations within their rate limit.
func (b *Batcher) drainPause(x *batch, took time.Duration) time.Duration {
	if x.admitted == 0 || b.opts.Admission == nil {
		return 0
	}
	rate := b.opts.Admission.Rate()
	return min(time.Duration(x.admitted)*time.Second/time.Duration(rate)-took, maxDrainPause)
}

func (b *Batcher) nudge() {
	select {
	case b.kick <- struct{}{}:
	default:
	}
}

// run hands entries to Raft, a few at a time.
func (b *Batcher) run() {
	defer close(b.done)
	for range b.kick {
		for {
			x, late, closed := b.take()
			reject(late, ErrRetry)
			if closed {
				return
			}
			if x == nil {
				break
			}
			h := entry.Header{Stamp: b.opts.Timestamp(), Capacity: b.opts.Capacity, Bytes: b.opts.MaxBytes,
				Count: x.count, Version: byte(b.opts.Level())}
			entry.PutHeader(x.buf, h)
			x.proposed = time.Now()
			wait := b.opts.Raft.Propose(x.buf, pagePadding(len(x.buf), h)...)
			b.wg.Go(func() { b.await(wait, x) })
		}
	}
}

// take makes the entry that may be sent now, if any; late are operations that have waited for too long.
func (b *Batcher) take() (x *batch, late []*Proposal, closed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, nil, true
	}
	now := time.Now()
	for l := b.next(now); l != nil && x == nil; l = b.next(now) {
		var expired []*Proposal
		x, expired = b.gather(l, now)
		late = append(late, expired...)
	}
	if x != nil {
		b.inFlight++
		b.delay.end(now)
		b.largeInFlight = x.lane == &b.large
	}
	return x, late, false
}

// next is the lane from which an entry may be sent now, nil if there is none. Beside another entry only a full one is
// sent: an entry costs the nodes as much as dozens of operations, and small ones would take the time from each other.
// Called with mu held.
func (b *Batcher) next(now time.Time) *lane {
	small := b.small.First()
	switch {
	case b.largeInFlight, b.inFlight >= b.opts.InFlight, now.Before(b.pausedUntil):
		return nil
	case b.large.First() != nil && (small == nil || !small.queuedAt.Before(b.smallFirst.began) || !now.Before(b.smallFirst.ends)):
		if b.inFlight > 0 { // Raft may send both at once, and the small ones would wait for the large one
			return nil
		}
		return &b.large
	case small == nil:
		return nil
	case b.small.bytes >= b.small.limit:
	case b.inFlight > 0, b.large.First() == nil && b.delay.holds(now, b.small.count):
		return nil
	}
	return &b.small
}

// await tells an entry's waiters what became of it.
func (b *Batcher) await(wait func() ([]entry.Result, error), x *batch) {
	results, err := wait()
	took := time.Since(x.proposed)
	b.opts.Observe(x.count, len(x.buf), x.proposed.Sub(x.began), took)
	b.mu.Lock()
	now := time.Now() // no earlier: another entry may have ended since, and set the pause
	b.inFlight--
	rest := max(b.rateLimitPause(now, len(x.buf), took), b.drainPause(x, took))
	if until := now.Add(rest); until.After(b.pausedUntil) {
		b.pausedUntil = until
	}
	if rest > 0 {
		time.AfterFunc(rest, b.nudge)
	}
	if x.lane == &b.large {
		b.largeInFlight, b.smallFirst = false, priorityWindow{b.pausedUntil, b.pausedUntil.Add(min(took, maxPause))}
	}
	if x.lane == &b.small && b.inFlight == 0 {
		b.delay.start(now, took, x.count, b.small.count)
	}
	x.lane.latency.observe(x.began, now)
	more := b.next(now) != nil
	b.mu.Unlock()
	if more {
		b.nudge()
	}
	switch {
	case errors.Is(err, raftnode.ErrNotProposed):
		err = ErrRetry
	case err != nil || len(results) != x.count:
		err = ErrOutcomeUnknown
	}
	for _, p := range x.waiting {
		if err == nil {
			p.waiter(results[:p.count], nil)
			results = results[p.count:]
		} else {
			p.waiter(nil, err)
		}
	}
}
