// Package contention gives nodes fair access to records that several nodes update concurrently.
//
// Updates use optimistic concurrency control: a node reads a record, and then writes it on the condition that its
// version has not changed. On a contended record, the leader's own clients are faster and would almost always win. So a
// node that has lost a race flags its next read with store.ToChange, which requests a turn: a short lease on the keys,
// granted by the leader. The invariants are:
//
//  1. Turns on a key are granted in the order of their requests. The leader responds to the read when its turn begins.
//  2. A turn covers all of its keys at once, so turns cannot deadlock.
//  3. A turn ends when its owner's write has been applied, or when its lease expires.
//  4. Conditional writes from other nodes wait until the turn ends. Unconditional writes ignore turns.
//  5. Turns affect only timing; the version conditions ensure correctness. A turn may therefore end early or be lost.
//
// A proxy that is connected to the leader counts as a node of its own; see package caller.
//
// Turns serve the commands that are not sent to the leader (see package forward). Through four proxies of version
// 0.5.0, 2 ms from the leader, they make a shared counter three times as fast.
//
// A transaction that keeps losing despite turns requests a reservation, which delays all other writes (see package
// reservation). The leader keeps the reservations here too.
package contention

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/data/reservation"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

const (
	// turnLease is the initial duration of a turn, a node's short lease on a key. The node's write must reach the
	// leader within this time.
	turnLease = 20 * time.Millisecond
	// commitLease is how much longer a node may hold its lease on a key once its write has reached the leader. The
	// extra time lets the write commit.
	commitLease = 10 * turnLease
	// turnWaitTimeout is how long a read waits for a lease on a key before it proceeds without the lease.
	turnWaitTimeout = time.Second
	// maxTurns limits how many leases on keys may be held or awaited at a time. A lease counts once for each of its
	// keys. Beyond the limit, reads proceed without a lease.
	maxTurns = 1 << 16
)

// Turns is the leader's table of turns, which are short leases on keys. It is safe for concurrent use, and the zero
// value is ready to use.
type Turns struct {
	// Settle, if not nil, waits until all submitted writes have been applied. Turns.Take calls it when it grants a
	// lease on a key immediately. Otherwise an earlier write could change the key between the lease holder's read and
	// its write.
	Settle func(context.Context)
	// Exists reports whether a record exists, which shows whether a write would create or delete a key. Such a write
	// must wait while a client has reserved the database's whole set of keys. If Exists is nil, such writes do not
	// wait.
	Exists func(in state.Space, key []byte) bool

	// count is the number of leases that are held or awaited, counted once per key. maxTurns limits it.
	count atomic.Int64

	reservations reservation.Table

	mu sync.Mutex
	// queues holds the leases on each record, in the order of their requests. Only the first lease of a queue can be
	// active.
	queues map[recordName][]*turn
}

type recordName struct {
	in  state.Space
	key string
}

// A turn is one node's short lease on a set of records. It becomes active on all of its records at once, which prevents
// deadlocks.
type turn struct {
	owner serverid.ID
	names []recordName
	// atHead counts the records for which this lease is first in line. The lease becomes active once it is first for
	// all of its records.
	atHead int
	// needsSettle is set if the lease was granted immediately. Earlier writes to the records may then still be in
	// flight, so Turns.Take must wait for them.
	needsSettle bool
	begun       chan struct{} // closed when the turn becomes active
	timer       *time.Timer   // ends the turn when its lease expires; nil until the turn is active
	// writeArrived is set once the node that holds the lease has sent its write, which extends the lease.
	writeArrived bool
	done         chan struct{} // done is closed when this lease on the records has ended.
}

// Take gives one node a short lease on the named records, so that the node can read and then write them without
// conflicts. Take blocks until the lease is granted, ctx is done, or turnWaitTimeout has passed.
//
// Take also carries the requests of package reservation, which are marked by a special key in names. For such a
// request, Take acquires or releases the reservation and grants no lease.
func (t *Turns) Take(ctx context.Context, by serverid.ID, names []state.Name) {
	if t.reserve(ctx, names) {
		return
	}
	mine := t.enqueue(by, names)
	if mine == nil {
		return
	}
	timeout := time.NewTimer(turnWaitTimeout)
	defer timeout.Stop()
	select {
	case <-mine.begun:
	case <-ctx.Done():
		t.end(mine)
	case <-timeout.C:
		t.end(mine)
	}
	if mine.needsSettle {
		t.Settle(ctx)
		t.mu.Lock()
		defer t.mu.Unlock()
		mine.writeArrived = false
		mine.resetLease(turnLease)
	}
}

// resetLease makes t, an active lease on records, expire after d, unless it has already ended. The caller must hold
// Turns.mu.
func (t *turn) resetLease(d time.Duration) {
	if t.timer.Stop() {
		t.timer.Reset(d)
	}
}

// enqueue creates a turn (a short lease) for the given node, and appends it to the queue of each named record. It
// returns nil if that would exceed maxTurns.
func (t *Turns) enqueue(by serverid.ID, names []state.Name) *turn {
	mine := &turn{owner: by, begun: make(chan struct{}), done: make(chan struct{})}
	for _, n := range names {
		mine.names = append(mine.names, recordName{n.In, string(n.ID)})
	}
	slices.SortFunc(mine.names, func(a, b recordName) int { return cmp.Or(int(a.in-b.in), cmp.Compare(a.key, b.key)) })
	mine.names = slices.Compact(mine.names)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count.Load()+int64(len(mine.names)) > maxTurns {
		return nil
	}
	t.count.Add(int64(len(mine.names)))
	if t.queues == nil {
		t.queues = make(map[recordName][]*turn)
	}
	for _, n := range mine.names {
		t.queues[n] = append(t.queues[n], mine)
		if len(t.queues[n]) == 1 {
			mine.atHead++
		}
	}
	t.begin(mine)
	if mine.timer != nil && t.Settle != nil {
		mine.needsSettle = true
		mine.resetLease(commitLease)
	}
	return mine
}

// begin activates the turn x (a short lease on records), provided that x is first in the queue of each of its records.
// The caller must hold t.mu.
func (t *Turns) begin(x *turn) {
	if x.atHead == len(x.names) && x.timer == nil {
		close(x.begun)
		x.timer = time.AfterFunc(turnLease, func() { t.end(x) })
	}
}

// end removes the turn x (a short lease on records) from the queue of each of its records, and activates the turns that
// come next. x may be active or still waiting. end is idempotent.
func (t *Turns) end(x *turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked(x)
}

func (t *Turns) endLocked(x *turn) {
	if x.timer != nil {
		x.timer.Stop()
	}
	select {
	case <-x.done:
		return
	default:
		close(x.done)
	}
	for _, n := range x.names {
		queue := t.queues[n]
		at := slices.Index(queue, x)
		t.count.Add(-1)
		queue = slices.Delete(queue, at, at+1)
		if len(queue) == 0 {
			delete(t.queues, n)
			continue
		}
		t.queues[n] = queue
		if at == 0 {
			queue[0].atHead++
			t.begin(queue[0])
		}
	}
}

// BlockingTurn decides whether the writes in ops, sent by the given node, must wait. They must if a conditional write
// touches a record on which another node holds a turn (a short lease). BlockingTurn then returns a channel that is
// closed when that turn ends, and otherwise nil. It also extends the sender's own turns on the records.
//
// A write that waits will probably fail its version check. If it went first, the write of the turn's owner would fail
// instead.
func (t *Turns) BlockingTurn(by serverid.ID, ops []entry.Op) (over <-chan struct{}) {
	if t.count.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, c := range recordsOf(ops, true) {
		queue := t.queues[n]
		switch {
		case len(queue) == 0 || queue[0].timer == nil:
		// Only the lease holder's first write extends the lease. Otherwise a holder that keeps sending writes could
		// keep the lease forever.
		case queue[0].owner == by && !queue[0].writeArrived:
			queue[0].writeArrived = true
			queue[0].resetLease(commitLease)
		case queue[0].owner == by:
		case c.If != wire.Always:
			return queue[0].done
		}
	}
	return nil
}

// Release ends the turns (short leases) that the node by holds on the records in ops. Call it when ops have completed.
func (t *Turns) Release(by serverid.ID, ops []entry.Op) {
	if t.count.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for n := range recordsOf(ops, true) {
		if queue := t.queues[n]; len(queue) > 0 && queue[0].owner == by && queue[0].timer != nil {
			t.endLocked(queue[0])
		}
	}
}

// recordsOf returns an iterator over the records that ops touch, each with its write condition. Unless checks is
// true, it omits the records that ops only check, except for the special key with which a write names its own
// reservation (see package reservation).
func recordsOf(ops []entry.Op, checks bool) iter.Seq2[recordName, wire.Condition] {
	return func(yield func(recordName, wire.Condition) bool) {
		for i := range ops {
			op := &ops[i]
			if op.OnRecord() && !yield(recordName{state.Records, string(op.ID)}, op.If) {
				return
			}
			if op.Kind != entry.Change {
				continue
			}
			for p := range entry.Parts(op.Data) {
				namesNoRecord := p.Do == wire.DoEmpty || p.Do == wire.DoPublish || codec.IsPageDB(p.DB)
				isOmittedCheck := p.Do == wire.DoCheck && !checks && !reservation.IsMarker(string(p.Key))
				if namesNoRecord || isOmittedCheck {
					continue
				}
				if !yield(recordName{state.Database(p.DB), string(p.Key)}, p.If) {
					return
				}
			}
		}
	}
}
