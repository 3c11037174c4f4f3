// Package contention lets nodes that change the same records do so one after the other.
//
// Who changes a record reads it, and has the change made on condition that the record is as it was read. When clients
// of several nodes do so with one record, those of the leader are quicker, and the others would hardly ever get
// through. So whoever was too late says with the next read that a change follows (store.ToChange). The leader answers
// such reads in the order in which they came, each when the change that follows the one before has been made.
//
// A turn is short, and writes without a condition ignore it. A transaction for which that is not enough asks for a
// reservation (package reservation), which the leader also keeps here.
//
// Turns decide who is quick, not who is right: the conditions do that. So a turn may end early or be forgotten.
package contention

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

const (
	// turnLease is how long a node has a turn whose change does not come.
	turnLease = 20 * time.Millisecond
	// commitLease is how long the turn lasts at most when the change has come.
	commitLease = 10 * turnLease
	// turnWaitTimeout is how long a read waits for its turn at most.
	turnWaitTimeout = time.Second
	// maxTurns bounds the records for which reads wait, or have their turn. With more, others get no turn.
	maxTurns = 1 << 16
)

// Turns are those that a leader gives. The zero value is ready.
type Turns struct {
	// Settle, if not nil, waits until the changes that have come are carried out. A turn that follows no other begins
	// with that: otherwise a change that came before, without a turn, could come between its read and its change.
	Settle func(context.Context)
	// Exists, if not nil, reports whether a record exists. Without it, reserving a key set does not delay the writes
	// that create or delete keys.
	Exists func(in state.Space, key []byte) bool

	count atomic.Int64 // of records in lines

	reservations reservation.Table

	mu     sync.Mutex
	queues map[recordName][]*turn // the first one may have its turn
}

type recordName struct {
	in  state.Space
	key string
}

// A turn is for several records at once: so nobody has some of them and waits for others.
type turn struct {
	owner        serverid.ID
	names        []recordName
	atHead       int           // of the lines of its names, in which it is the first
	needsSettle  bool          // it follows no other, and changes that have come are waited for
	begun        chan struct{} // closed when it is the first in all
	timer        *time.Timer   // ends it; nil before it begins
	writeArrived bool          // the change has, for which it lasts longer
	done         chan struct{} // closed when it has ended
}

// Take waits until it is a node's turn to change these records. If names include a reservation marker, Take acquires or
// releases that reservation instead.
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

// lasts has a turn that has begun, and is not over, last for so long from now on. Called with mu held.
func (t *turn) resetLease(d time.Duration) {
	if t.timer.Stop() {
		t.timer.Reset(d)
	}
}

// join puts a turn into the lines of its records. It returns nil if there are too many.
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
	if t.begin(mine); mine.timer != nil && t.Settle != nil {
		mine.needsSettle = true
		mine.resetLease(commitLease)
	}
	return mine
}

// begin begins a turn that is the first in all its lines. Called with mu held.
func (t *Turns) begin(x *turn) {
	if x.atHead == len(x.names) && x.timer == nil {
		close(x.begun)
		x.timer = time.AfterFunc(turnLease, func() { t.end(x) })
	}
}

// end ends a turn, whether or not it has begun. It may be called twice.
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

// Others is called for changes that have come. It is closed when the turn of another node for what they are about is
// over; nil if there is none. A change that depends on what a record is like waits for that, and most likely comes too
// late then: if it went first, so would the change of the node whose turn it is.
func (t *Turns) BlockingTurn(by serverid.ID, ops []entry.Op) (over <-chan struct{}) {
	if t.count.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, c := range recordsOf(ops) {
		queue := t.queues[n]
		switch {
		case len(queue) == 0 || queue[0].timer == nil:
		case queue[0].owner == by && !queue[0].writeArrived: // once: the turn ends also if no change is ever carried out
			queue[0].writeArrived = true
			queue[0].resetLease(commitLease)
		case queue[0].owner == by:
		case c.If != wire.Always:
			return queue[0].done
		}
	}
	return nil
}

// Wrote ends the turns that a node has had for what it has written now.
func (t *Turns) Release(by serverid.ID, ops []entry.Op) {
	if t.count.Load() == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for n := range recordsOf(ops) {
		if queue := t.queues[n]; len(queue) > 0 && queue[0].owner == by && queue[0].timer != nil {
			t.endLocked(queue[0])
		}
	}
}

// recordsOf gives the records that operations are about, and the conditions.
func recordsOf(ops []entry.Op) iter.Seq2[recordName, wire.Condition] {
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
				if p.Do != wire.DoEmpty && !yield(recordName{state.Database(p.DB), string(p.Key)}, p.If) {
					return
				}
			}
		}
	}
}
