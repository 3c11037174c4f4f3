package store

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
)

// reserve temporarily blocks other writers from changing the named records, or lifts that block. It does so only if
// names contains a special entry that requests a reservation. A transaction adds that entry to its Read after repeated
// conflicts with other writers.
func (m *Memory) reserve(ctx context.Context, names []Name) {
	m.reservations.Request(ctx, func(yield func(reservation.Name) bool) {
		for _, n := range names {
			if !yield(reservation.Name(n)) {
				return
			}
		}
	})
}

// awaitReservations delays a write while another transaction has reserved, and so temporarily locked, any record that
// the write's parts refer to. A write that would create or delete a key also waits while the database's whole set of
// keys is reserved.
//
// The caller must call Done on the result after its write, even if there is an error.
func (m *Memory) awaitReservations(ctx context.Context, parts ...wire.Part) (*reservation.Delay, error) {
	if m.reservations.Empty() {
		return nil, nil
	}
	names := make([]reservation.Name, 0, len(parts))
	m.mu.RLock()
	for i := range parts {
		db, key := parts[i].DB, string(parts[i].Key)
		names = append(names, reservation.Name{DB: db, Key: key})
		if _, err := m.lookup(itemKey{db + 1, key}); virtualkey.ChangesKeySet(parts[i].Do, err == nil) {
			names = append(names, reservation.Name{DB: db, Key: virtualkey.KeySet})
		}
	}
	m.mu.RUnlock()
	delay := m.reservations.Delay(slices.Values(names))
	if delay.Wait(ctx) != nil {
		return delay, wire.Disconnected
	}
	return delay, nil
}
