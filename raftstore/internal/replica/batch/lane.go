package batch

import (
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// Bounds of a lane. Nothing else on this node bounds the operations that other nodes forward; each of those nodes
// bounds its own.
const (
	maxWaitingOps   = 1 << 17
	maxWaitingBytes = 256 << 20 // of both lanes, unless Options.Waiting is given
)

// queueTimeout is how long an operation waits. Operations of this node's clients are taken back at their deadline; a
// node that has forwarded an operation can't take it back, and has given up by then.
const queueTimeout = 2 * time.Second

// Queued are operations that wait, and belong into one log entry. They stay their owner's until they have left the
// lane.
type Proposal struct {
	ops      []entry.Op // nil when they have left
	count    int        // of ops; 0: w waits for an entry as such
	size     int        // the most that ops add to an entry
	waiter   Waiter
	queuedAt time.Time
	lane     *lane // nil: they have left

	ilist.Links[Proposal]
}

// A lane has the operations that wait for a log entry, in the order in which they came.
type lane struct {
	ilist.List[Proposal, *Proposal]
	limit    int // bytes of an entry
	maxBytes int // bytes that may wait
	count    int // of those that wait
	bytes    int // of those that wait
	latency  latencyEWMA
}

// sizeOf is an upper bound of what operations add to an entry.
func sizeOf(ops []entry.Op) (n int) {
	for i := range ops {
		n += entry.Size(len(ops[i].ID), len(ops[i].Data))
	}
	return n
}

// join puts operations at the end, unless they would wait for too long, or too many wait.
func (l *lane) enqueue(p *Proposal) error {
	switch {
	case p.count == 0: // an entry that must be, to lead for example
	case l.busy():
		return ErrBusy
	case l.count+p.count > maxWaitingOps || l.bytes+p.size > l.maxBytes:
		return ErrRetry
	}
	l.Push(p)
	p.lane = l
	l.count += p.count
	l.bytes += p.size
	return nil
}

// leave takes operations out.
func (l *lane) dequeue(p *Proposal) {
	l.Remove(p)
	l.count -= p.count
	l.bytes -= p.size
	p.lane, p.ops = nil, nil
}

// maxExpectedWait is how long an operation may have to wait, as far as can be told. In fact it may wait for longer: an
// estimate that is a little short would have every answer come too late.
const maxExpectedWait = queueTimeout / 4 * 3

// busy tells whether an operation that comes now would wait for too long. Entries are counted, not bytes: a small one
// takes almost as long as one that is full.
func (l *lane) busy() bool {
	return time.Duration(l.bytes/l.limit)*l.latency.average > maxExpectedWait
}

// A pace is how quickly the entries of a lane are carried out.
type latencyEWMA struct {
	average time.Duration // from one entry to the next, while others wait
	last    time.Time     // when one was carried out last
}

// One measurement counts as 4 times the average at most, or as 4 times minLatency if that is more.
const minLatency = time.Millisecond

// done notes that an entry has been carried out whose first operation came at began. One slow write means little,
// however slow it was: only several in a row do.
func (e *latencyEWMA) observe(began, now time.Time) {
	if began.Before(e.last) {
		began = e.last
	}
	e.last = now
	took := min(now.Sub(began), 4*max(e.average, minLatency))
	e.average += (took - e.average) / 32
}

// Hopeless tells whether err says that a request would wait past its deadline. It is refused at once then: its client
// can go on without the cache, and those that have waited get their answers in time.
func ShouldShed(ctx context.Context, err error) bool {
	deadline, ok := ctx.Deadline()
	return errors.Is(err, ErrBusy) && ok && time.Until(deadline) <= queueTimeout
}
