package turns

import (
	"context"

	"github.com/distcache/distcache/internal/reservation"
	"github.com/distcache/distcache/raftstore/internal/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// reserve acquires or releases a reservation. It reports false if names have no reservation marker.
func (t *Turns) reserve(ctx context.Context, names []state.Name) bool {
	marked, granted := t.reservations.Request(ctx, func(yield func(reservation.Name) bool) {
		for _, n := range names {
			if !yield(reservation.Name{DB: n.In.DB(), Key: string(n.ID)}) {
				return
			}
		}
	})
	if granted && t.Settle != nil {
		t.Settle(ctx) // The holder's read must see the writes that were submitted before the reservation.
	}
	return marked
}

// Delay returns the reservations that ops have to wait for, or nil. See [reservation.Table.Delay].
func (t *Turns) Delay(ops []entry.Op) *reservation.Delay {
	if t.reservations.Empty() {
		return nil
	}
	return t.reservations.Delay(func(yield func(reservation.Name) bool) {
		for n := range recordsOf(ops) {
			if !yield(reservation.Name{DB: n.in.DB(), Key: n.key}) {
				return
			}
		}
	})
}
