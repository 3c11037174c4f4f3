package store

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/wire"
)

// reserve reserves records against other writers, or releases them, if names contains a reservation request. A
// transaction adds such a request to its Read after repeated conflicts with other writers.
func (m *Memory) reserve(ctx context.Context, names []Name) {
	m.reservations.Request(ctx, func(yield func(reservation.Name) bool) {
		for _, n := range names {
			if !yield(reservation.Name(n)) {
				return
			}
		}
	})
}

// awaitReservations delays a write of parts while another transaction has reserved any of its records. If the write
// would create or delete a key, it also waits for reservations of that database's set of keys.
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
