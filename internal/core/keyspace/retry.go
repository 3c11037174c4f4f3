package keyspace

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A batch that loses a conflict escalates in two steps (invariant 8). First it asks for a turn with its reads
// (store.ToChange), which costs no extra request but is short and does not hold back unconditional writes. If it is too
// slow for a turn, or loses again and again, it reserves its records (package reservation).

const (
	// contestedTime is how long batches on a record ask for a turn from the start, after a conflict on that record.
	contestedTime = time.Second
	// A batch reserves its records after this many conflicts, or after one if its works ran for longer than slowRun.
	maxConflicts = 3
	slowRun      = 5 * time.Millisecond
	// The first lease is leaseFactor times the run time of the works, plus leaseMargin for reading and committing. The
	// lease matters only if the holder dies or is slower than expected: normally the holder releases the records.
	leaseFactor = 4
	leaseMargin = 100 * time.Millisecond
)

// A retrier holds what a batch remembers from one attempt to the next.
type retrier struct {
	takeTurn  bool // reads ask for a turn
	conflicts int

	reserved bool
	marker   reservation.Marker
	names    map[store.Name]struct{} // the records that the lost attempts have read
	lease    time.Duration
	expires  time.Time
}

// lostConflict prepares the next attempt after works, which ran for runTime, have lost a conflict.
func (b *batch) lostConflict(txns []*Txn, runTime time.Duration) {
	r := &b.retry
	b.e.markContested(txns)
	r.conflicts++
	if r.conflicts >= maxConflicts || runTime > slowRun {
		b.reserve(runTime)
	}
	r.takeTurn = !r.reserved
}

// reserve reserves the records that the batch has read, unless its current reservation will do for another attempt. A
// failure is not reported, since the next attempt is correct without a reservation.
func (b *batch) reserve(runTime time.Duration) {
	r := &b.retry
	if b.e.keyspace == nil || mutant.NoReservations {
		return
	}
	if r.names == nil {
		r.names = make(map[store.Name]struct{})
	}
	before := len(r.names)
	for _, e := range b.entries {
		if e.known && len(r.names) < wire.MaxParts-1 { // The marker takes one name of the request.
			r.names[e.name] = struct{}{}
		}
	}
	if r.reserved && len(r.names) == before && time.Until(r.expires) > 2*runTime {
		return // A write that was already in flight caused the conflict.
	}
	b.releaseReservation(b.ctx)
	r.lease = min(max(2*r.lease, leaseFactor*runTime+leaseMargin), reservation.MaxLease)
	if deadline, ok := b.ctx.Deadline(); ok {
		r.lease = min(r.lease, time.Until(deadline))
	}
	r.marker = reservation.NewMarker(r.lease)
	names := append(slices.Collect(maps.Keys(r.names)), store.Name(r.marker.Name()))
	_, err := b.e.keyspace.Read(b.ctx, names, store.ToChange)
	r.reserved, r.expires = err == nil, time.Now().Add(r.lease)
}

// claimReservation marks c as the commit of the reservation's holder, so that the store does not delay it. If c has no
// room for the marker, the reservation is released instead.
func (b *batch) claimReservation(c *commit) {
	if !b.retry.reserved {
		return
	}
	marked := *c
	marked.add(wire.Part{Do: wire.DoCheck, Key: []byte(b.retry.marker.Name().Key),
		If: wire.Condition{If: wire.IfAbsent}}, nil)
	if marked.fits() {
		*c = marked
	} else {
		b.releaseReservation(b.ctx)
	}
}

// releaseReservation ends the batch's reservation, if it has one. If the request fails, the lease ends it.
func (b *batch) releaseReservation(ctx context.Context) {
	if r := &b.retry; r.reserved {
		r.reserved = false
		_, _ = b.e.keyspace.Read(ctx, []store.Name{store.Name(r.marker.Release().Name())}, store.ToChange)
	}
}

// isContested reports whether a record of the works has had a conflict within contestedTime.
func (e *Engine) isContested(txns []*Txn) bool {
	now := int64(0)
	for _, txn := range txns {
		for i := range txn.Names {
			if until := e.contested[e.hash(&txn.Names[i])%uint64(len(e.contested))].Load(); until != 0 {
				if now == 0 {
					now = time.Now().UnixNano()
				}
				if now < until {
					return true
				}
			}
		}
	}
	return false
}

// markContested records that the works have lost a conflict.
func (e *Engine) markContested(txns []*Txn) {
	until := time.Now().Add(contestedTime).UnixNano()
	for _, txn := range txns {
		for i := range txn.Names {
			e.contested[e.hash(&txn.Names[i])%uint64(len(e.contested))].Store(until)
		}
	}
}
