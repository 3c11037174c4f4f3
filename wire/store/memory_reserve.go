package store

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/data/reservation"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/wire"
)

// reserve acquires or releases a temporary write lock on the named records, if names contains a special marker that
// asks for this. Otherwise it does nothing. A transaction asks for the lock after repeated conflicts with other
// writers.
func (m *Memory) reserve(ctx context.Context, names []Name) {
	m.reservations.Request(ctx, func(yield func(reservation.Name) bool) {
		for _, n := range names {
			if !yield(reservation.Name(n)) {
				return
			}
		}
	})
}

// awaitReservations waits until no other transaction holds a reservation (a temporary write lock) on the records that a
// write refers to. A transaction can also reserve the list of keys of a database. That blocks only the writes that
// create or delete a key.
//
// After its write, the caller must call Done on the returned Delay, even if awaitReservations returned an error.
func (m *Memory) awaitReservations(ctx context.Context, parts ...wire.Part) (*reservation.Delay, error) {
	if m.reservations.Empty() {
		return nil, nil
	}
	names := make([]reservation.Name, 0, len(parts))
	m.mu.RLock()
	for i := range parts {
		if codec.IsPageDB(parts[i].DB) || parts[i].Do == wire.DoPublish {
			continue
		}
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
