package reservation_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/data/reservation"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
)

var a, b = reservation.Name{Key: "a"}, reservation.Name{Key: "b"}

// request requests a reservation in a new goroutine, and returns a channel that reports whether it was granted.
func request(ctx context.Context, table *reservation.Table, m reservation.Marker, names ...reservation.Name) chan bool {
	result := make(chan bool, 1)
	go func() {
		_, granted := table.Request(ctx, slices.Values(append(names, m.Name())))
		result <- granted
	}()
	synctest.Wait()
	return result
}

func delay(table *reservation.Table, names ...reservation.Name) *reservation.Delay {
	return table.Delay(slices.Values(names))
}

func TestMarkerIsAValidInternalKey(t *testing.T) {
	key := []byte(reservation.NewMarker(time.Hour).Name().Key)
	if !internalkey.IsReserved(key) || codec.CheckKey(key) != nil {
		t.Errorf("the marker's key is %q", key)
	}
}

func TestDelayedWritesGoBeforeTheNextReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table reservation.Table
		first, second := reservation.NewMarker(time.Second), reservation.NewMarker(time.Second)
		if !<-request(t.Context(), &table, first, a) {
			t.Fatal("the first reservation was refused")
		}
		next := request(t.Context(), &table, second, b, a)
		if delay(&table, b) != nil || delay(&table, a, first.Name()) != nil {
			t.Error("the holder's commit or a write of another record is delayed")
		}
		write := delay(&table, a, second.Name())
		if write == nil {
			t.Fatal("a write of a reserved record is not delayed")
		}
		request(t.Context(), &table, first.Release())
		if err := write.Wait(t.Context()); err != nil || len(next) > 0 {
			t.Fatalf("Wait returned %v, and %d reservations overtook the write", err, len(next))
		}
		write.Done()
		if synctest.Wait(); len(next) == 0 || !<-next {
			t.Fatal("the second reservation was not granted")
		}
		if request(t.Context(), &table, second.Release()); !table.Empty() {
			t.Error("the table is not empty")
		}
	})
}

// TestEverythingExpires checks that the table becomes empty again despite a holder that never releases, a canceled
// request, and a delayed write that never finishes.
func TestEverythingExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table reservation.Table
		request(t.Context(), &table, reservation.NewMarker(time.Hour), a)
		ctx, cancel := context.WithCancel(t.Context())
		waiting := request(ctx, &table, reservation.NewMarker(time.Hour), a)
		if cancel(); <-waiting {
			t.Error("a cancelled request was granted")
		}
		start := time.Now()
		if err := delay(&table, a).Wait(t.Context()); err != nil || time.Since(start) != reservation.MaxLease {
			t.Errorf("Wait returned %v after %v", err, time.Since(start))
		}
		if synctest.Sleep(time.Minute); !table.Empty() {
			t.Error("the table is not empty")
		}
	})
}

func TestTableIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table reservation.Table
		for i := range 1 << 12 {
			name := reservation.Name{Key: strconv.Itoa(i)}
			if !<-request(t.Context(), &table, reservation.NewMarker(time.Second), name) {
				return
			}
		}
		t.Error("every request was granted")
	})
}
