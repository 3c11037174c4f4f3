package grants

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"time"

	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/routing/lease"
	"github.com/distcache/distcache/wire"
)

// This file keeps the holders, with their leases and the recalls that they have not acknowledged.

const (
	maxHolders = 512
	// maxRecalls is the number of unacknowledged recalls from which a holder must empty its whole cache instead.
	maxRecalls = 8192

	// A holder is late if it delays a write by lateAfter. It then gets no lease for minPenalty. Each further penalty is
	// twice as long, up to maxPenalty, until the holder has not been late for forgiveAfter.
	lateAfter    = 150 * time.Millisecond
	minPenalty   = 500 * time.Millisecond
	maxPenalty   = 8 * time.Second
	forgiveAfter = time.Minute
)

// A holder is the cache of one proxy. Table.mu guards its fields.
type holder struct {
	client    string     // the proxy's name, which may be empty
	databases dblist.Set // the databases in which its grants count
	leaseEnd  time.Time

	recalls []lease.ID // the recalls that are not acknowledged; the first has the number acked+1
	acked   uint64
	// emptying is the set of databases that have been recalled as a whole, until the holder acknowledges lastEmptying.
	emptying     dblist.Set
	lastEmptying *recall

	recalled, acknowledged signal

	penalty    time.Duration // the length of the latest penalty
	penaltyEnd time.Time
	// These are the values for the fields Delay and Penalty of the next lease.Renewal.
	unreportedDelay, unreportedPenalty time.Duration
}

// A recall is a holder's order to drop records.
type recall struct {
	number uint64
	// leaseEnd is the end of the holder's lease at the time of the recall. A later lease comes with the recall.
	leaseEnd time.Time
}

// mayIgnore reports whether h may still be using the records of r (invariant 2).
func (h *holder) mayIgnore(r *recall, now time.Time) bool {
	return h.acked < r.number && now.Before(r.leaseEnd)
}

func (h *holder) lastRecall() uint64 { return h.acked + uint64(len(h.recalls)) }

func (h *holder) queueRecall(id lease.ID) *recall {
	h.recalls = append(h.recalls, id)
	h.recalled.broadcast()
	return &recall{h.lastRecall(), h.leaseEnd}
}

// recallRecord orders h to drop the record id.
func (h *holder) recallRecord(id lease.ID) *recall {
	if len(h.recalls) < maxRecalls {
		return h.queueRecall(id)
	}
	h.recallDatabases(dblist.All)
	return h.lastEmptying
}

// recallDatabases orders h to drop all records of the given databases.
func (h *holder) recallDatabases(databases dblist.Set) {
	databases &= h.databases
	if databases == 0 {
		return
	}
	for _, db := range databases.List() {
		h.lastEmptying = h.queueRecall(lease.Whole(uint8(db)))
	}
	h.databases &^= databases
	h.emptying |= databases
}

// acknowledge notes that h has obeyed the recalls with the numbers up to last.
func (h *holder) acknowledge(last uint64) {
	last = min(last, h.lastRecall())
	if last <= h.acked {
		return
	}
	h.recalls, h.acked = h.recalls[last-h.acked:], last
	if h.emptying != 0 && h.lastEmptying.number <= last {
		h.emptying = 0
	}
	h.acknowledged.broadcast()
}

// noteDelay records that a write has waited for h for the given time.
func (h *holder) noteDelay(delay time.Duration, now time.Time) {
	h.unreportedDelay += delay
	if delay < lateAfter || now.Before(h.penaltyEnd) {
		return
	}
	if now.Sub(h.penaltyEnd) > forgiveAfter {
		h.penalty = 0
	}
	h.penalty = min(max(2*h.penalty, minPenalty), maxPenalty)
	h.penaltyEnd, h.unreportedPenalty = now.Add(h.penalty), h.penalty
}

// Acknowledge applies the acknowledgment of the poll p.
func (t *Table) Acknowledge(p lease.Poll) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch h := t.holders[p.Holder]; {
	case h == nil:
	case p.Acked == lease.Farewell:
		t.forget(p.Holder)
	default:
		h.acknowledge(p.Acked)
	}
}

// An Arrival describes how a poll has reached the leader.
type Arrival struct {
	Client  string // the name of the sender, which may be empty
	Term    uint64 // the term in which the node has served since the arrival
	At      time.Time
	LogTime uint64
}

// Renew waits for a recall, and returns the response to the poll p. If p.Renew is set, a quorum must have confirmed the
// term since the arrival (invariant 4). The only error is wire.NotOK.
func (t *Table) Renew(ctx context.Context, p lease.Poll, a Arrival) (lease.Renewal, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.holders[p.Holder]; h != nil && len(h.recalls) == 0 {
		t.await(ctx, &h.recalled, a.At.Add(p.Wait))
	}
	if !t.serves(a.Term) {
		return lease.Renewal{}, wire.NotOK
	}
	now := time.Now()
	if t.holders[p.Holder] == nil {
		p.Holder = t.addHolder(a.Client, now)
	}
	h := t.holders[p.Holder]
	if h == nil {
		return lease.Renewal{}, wire.NotOK
	}
	r := lease.Renewal{Holder: p.Holder, Time: max(a.LogTime, t.jumps.announcedAt(a.At)), Last: h.lastRecall(),
		Delay: h.unreportedDelay, Penalty: h.unreportedPenalty, Renewed: p.Renew && !now.Before(h.penaltyEnd),
		Recalls: append([]lease.ID(nil), h.recalls...)}
	h.unreportedDelay, h.unreportedPenalty = 0, 0
	if r.Renewed {
		h.leaseEnd = later(h.leaseEnd, a.At.Add(lease.LeaderDuration))
	}
	return r, nil
}

// serves reports whether the table has been started for term.
func (t *Table) serves(term uint64) bool { return term != 0 && term == t.term }

// addHolder returns the ID of a new holder for the named client, or 0 if there is no room.
func (t *Table) addHolder(client string, now time.Time) uint64 {
	t.forgetLapsed(now.Add(-lease.Retention))
	if !t.hasRoomFor(client) {
		t.forgetLapsed(now)
	}
	if !t.hasRoomFor(client) {
		return 0
	}
	var random [8]byte // Another client must not be able to acknowledge this holder's recalls.
	rand.Read(random[:])
	id := binary.BigEndian.Uint64(random[:]) | 1
	t.holders[id] = &holder{client: client}
	return id
}

// hasRoomFor reports whether the named client may have another holder. A name must leave as many free as it has.
func (t *Table) hasRoomFor(client string) bool {
	taken := len(t.holders)
	for _, h := range t.holders {
		if client != "" && h.client == client {
			taken++
		}
	}
	return taken < maxHolders
}

// forgetLapsed forgets the holders whose leases had ended by the given time.
func (t *Table) forgetLapsed(by time.Time) {
	for id, h := range t.holders {
		if !h.leaseEnd.After(by) {
			t.forget(id)
		}
	}
}

// forget deletes a holder that can no longer use its grants. Its next poll gets a new ID, which empties its cache.
func (t *Table) forget(id uint64) {
	h := t.holders[id]
	delete(t.holders, id)
	h.acknowledge(h.lastRecall())
	h.databases, h.recalls = 0, nil
}

// A signal wakes the goroutines that wait in Table.await. The zero value is ready to use.
type signal struct{ next chan struct{} }

func (s *signal) broadcast() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// await releases t.mu until s is broadcast, the deadline has passed, or ctx is done.
func (t *Table) await(ctx context.Context, s *signal, deadline time.Time) {
	if s.next == nil {
		s.next = make(chan struct{})
	}
	next := s.next
	t.mu.Unlock()
	defer t.mu.Lock()
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-next:
	case <-timer.C:
	case <-ctx.Done():
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
