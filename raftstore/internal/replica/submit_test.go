package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// TestWriteWaitsForTurnAfterReservation checks that a forwarded write that has waited for a reservation (exclusive
// access to a record) also waits for another node's turn (a short lease). The replica has no batcher, so queuing the
// write would panic.
func TestWriteWaitsForTurnAfterReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(Replica)
		key := state.Name{In: state.Records, ID: []byte("k")}
		request := func(m reservation.Marker) {
			marker := state.Name{In: state.Database(m.Name().DB), ID: []byte(m.Name().Key)}
			r.Turns.Take(t.Context(), "n1/00000001", []state.Name{key, marker})
		}
		marker := reservation.NewMarker(time.Second)
		request(marker)
		ops := []entry.Op{{Kind: entry.Store, ID: key.ID, If: wire.Condition{If: wire.IfAbsent}}}
		s := r.Submit("n2/00000001", ops, func([]entry.Result, error) { t.Error("the write has an outcome") })
		if !s.Blocked() {
			t.Fatal("the write ignores the reservation")
		}
		r.Turns.Take(t.Context(), "n3/00000001", []state.Name{key})
		request(marker.Release())

		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			synctest.Wait()
			cancel()
		}()
		if err := s.Wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the write to wait until it is canceled", err)
		}
	})
}
