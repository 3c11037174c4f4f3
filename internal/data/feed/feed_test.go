package feed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
)

var everything = []wire.Filter{{Kinds: wire.AllKinds, DB: wire.AnyDB}}

func stampOf(index uint64) uint64 { return 1000 + index }

func endOf(index uint64) wire.Position {
	return wire.Position{Index: index, Stamp: stampOf(index), Number: endOfEntry}
}

// newRing returns a ring whose floor is the end of entry 1.
func newRing(t *testing.T, maxBytes int) *Ring {
	r := NewRing(maxBytes, 1, stampOf(1))
	t.Cleanup(r.Close)
	return r
}

// commit commits an entry that stores the given keys.
func commit(r *Ring, index uint64, keys ...string) {
	for _, key := range keys {
		r.Add(wire.Stored, 0, []byte(key))
	}
	r.Commit(index, stampOf(index))
}

// TestAgainstModel compares reads at random positions with a list of all events, while the ring discards old events.
func TestAgainstModel(t *testing.T) {
	r, rng := newRing(t, 4*chunkBytes), rand.New(rand.NewPCG(1, 2))
	var all []wire.Event
	var served, missed int
	for index := uint64(2); index < 600; index += 1 + rng.Uint64N(2) {
		for i := range uint32(rng.IntN(12)) {
			e := wire.Event{Position: wire.Position{Index: index, Stamp: stampOf(index), Number: i + 1},
				Kind: wire.Stored, DB: uint8(rng.IntN(2)),
				Key: strings.Repeat("k", rng.IntN(1+rng.IntN(wire.MaxWideKey)))}
			r.Add(e.Kind, e.DB, []byte(e.Key))
			all = append(all, e)
		}
		r.Commit(index, stampOf(index))
		if len(all) == 0 {
			continue
		}
		first := max(0, len(all)-1-rng.IntN(80))
		after, upTo := all[first].Position, max(all[first].Index, index-rng.Uint64N(3))
		got, next, err := r.Read(t.Context(), after, upTo, []wire.Filter{{Kinds: wire.Stored, DB: 1}}, nil)
		if tooOld := after.Compare(r.Floor()) < 0; tooOld != (err == wire.Missed) {
			t.Fatalf("Read after %v with the floor at %v: %v", after, r.Floor(), err)
		} else if tooOld {
			missed++
			continue
		}
		served++
		want := slices.DeleteFunc(slices.Clone(all[first+1:]), func(e wire.Event) bool {
			return e.DB != 1 || e.Index > upTo
		})
		same := func(a, b wire.Event) bool { return a.Position == b.Position && a.Key == b.Key }
		if end, _ := r.Position(upTo); !slices.EqualFunc(got, want, same) || next != end {
			t.Fatalf("Read from %v to %d = %v, %v; want %v, %v", after, upTo, got, next, want, end)
		}
	}
	stats, floor := r.Stats(), r.Floor()
	kept := len(slices.DeleteFunc(all, func(e wire.Event) bool { return e.Compare(floor) <= 0 }))
	if served < 50 || missed < 50 || stats.Missed != uint64(missed) || stats.Bytes > 4*chunkBytes ||
		stats.Events != kept {
		t.Errorf("%d reads served, %d refused, %d events kept; the statistics are %+v", served, missed, kept, stats)
	}
}

// TestPositions checks which positions a ring accepts when some indexes have no entry.
func TestPositions(t *testing.T) {
	r := newRing(t, minRingBytes)
	commit(r, 2, "discarded")
	r.Reset(5, stampOf(3)) // indexes 4 and 5 have no entry
	commit(r, 6, "a")
	commit(r, 8, "b")
	for _, c := range []struct {
		after wire.Position
		want  int // number of events, or -1 for Missed
	}{
		{endOf(2), -1},
		{wire.Position{Index: 3, Stamp: stampOf(3), Number: 1}, -1},
		{endOf(3), 2},
		{endOf(6), 1},
		{wire.Position{Index: 7, Stamp: stampOf(6), Number: endOfEntry}, 1},
		{endOf(7), -1},
		{wire.Position{Index: 8, Stamp: stampOf(6)}, -1},
		{endOf(8), 0},
		{wire.Position{Index: 9, Stamp: stampOf(8), Number: endOfEntry}, -1},
	} {
		events, _, err := r.Read(t.Context(), c.after, 8, everything, nil)
		if (err == wire.Missed) != (c.want < 0) || len(events) != max(c.want, 0) {
			t.Errorf("Read after %v = %v, %v; want %d events", c.after, events, err, c.want)
		}
	}
	if p, err := r.Position(4); err != wire.Disconnected {
		t.Errorf("Position before the floor = %v, %v", p, err)
	}
}

// TestWorkLimit checks that a read with many filters stops early, and that the next reads continue without loss.
func TestWorkLimit(t *testing.T) {
	r := newRing(t, minRingBytes)
	filters := slices.Repeat([]wire.Filter{{Kinds: wire.Stored, Prefix: "wanted"}}, codec.MaxFilters)
	commit(r, 2, append(make([]string, maxComparisons/len(filters)), "wanted")...)
	events, next, err := r.Read(t.Context(), endOf(1), 2, filters, nil)
	if len(events) != 0 || err != nil {
		t.Fatalf("first read = %v, %v", events, err)
	}
	if events, _, err = r.Read(t.Context(), next, 2, filters, nil); len(events) != 1 {
		t.Errorf("second read = %v, %v", events, err)
	}
}

// TestUnreadableMessage checks that a read never skips a message that cannot be decrypted.
func TestUnreadableMessage(t *testing.T) {
	r, broken := newRing(t, minRingBytes), errors.New("no key")
	open := func(uint8, []byte, []byte) ([]byte, error) { return nil, broken }
	r.AddMessage(0, nil, []byte("plain"), false)
	r.AddMessage(0, nil, []byte("sealed"), true)
	commit(r, 2, "later")
	events, next, err := r.Read(t.Context(), endOf(1), 2, everything, open)
	if len(events) != 1 || err != nil {
		t.Fatalf("first read = %v, %v", events, err)
	}
	if events, _, err = r.Read(t.Context(), next, 2, everything, open); err != broken {
		t.Errorf("second read = %v, %v", events, err)
	}
}

// TestAge checks that old events are discarded without further writes, and that the last position stays valid.
func TestAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRing(t, minRingBytes)
		for index := uint64(2); index <= 3; index++ {
			commit(r, index, "key")
			synctest.Sleep(MaxAge - ageInterval)
			if events, _, err := r.Read(t.Context(), endOf(index-1), index, everything, nil); len(events) != 1 {
				t.Fatalf("a recent event is gone: %v", err)
			}
			synctest.Sleep(ageInterval)
			_, _, err := r.Read(t.Context(), endOf(index-1), index, everything, nil)
			if err != wire.Missed || r.Stats().Bytes > 0 {
				t.Fatalf("an old event was kept: %v, %+v", err, r.Stats())
			}
		}
	})
}

// TestWait checks what wakes a waiter.
func TestWait(t *testing.T) {
	filters := []wire.Filter{{Kinds: wire.Stored, Prefix: "wanted"}}
	for name, wake := range map[string]func(*Ring, context.CancelFunc){
		"match":       func(r *Ring, _ context.CancelFunc) { commit(r, 4, "other", "wanted") },
		"large entry": func(r *Ring, _ context.CancelFunc) { commit(r, 4, make([]string, maxWakeComparisons+1)...) },
		"reset":       func(r *Ring, _ context.CancelFunc) { r.Reset(9, stampOf(9)) },
		"close":       func(r *Ring, _ context.CancelFunc) { r.Close() },
		"cancel":      func(_ *Ring, cancel context.CancelFunc) { cancel() },
		"timeout":     func(*Ring, context.CancelFunc) { time.Sleep(codec.MaxWatchWait) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRing(t, minRingBytes)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			commit(r, 2, "other")
			go r.Wait(ctx, endOf(1), filters)
			synctest.Wait()
			r.Add(wire.Deleted, 0, []byte("wanted"))
			commit(r, 3, "other")
			synctest.Wait()
			if r.Stats().Waiting != 1 {
				t.Fatal("events that do not match have ended the wait")
			}
			wake(r, cancel)
			synctest.Wait()
			if r.Stats().Waiting != 0 {
				t.Errorf("%s has not ended the wait", name)
			}
		})
	}
}

// TestWaiterLimit checks that watchers beyond the limit do not wait.
func TestWaiterLimit(t *testing.T) {
	r := newRing(t, minRingBytes)
	for i := range maxWaiters + 1 {
		if _, ok := r.register(&waiter{woken: make(chan struct{})}); ok != (i < maxWaiters) {
			t.Fatalf("waiter %d was accepted: %v", i, ok)
		}
	}
}

// TestNoAllocationPerEvent checks that only a new chunk allocates, even if a waiter examines each event.
func TestNoAllocationPerEvent(t *testing.T) {
	r, index, key := newRing(t, minRingBytes), uint64(1), fmt.Appendf(nil, "%064d", 0)
	r.register(&waiter{filters: []wire.Filter{{Kinds: wire.Stored, Prefix: "x"}}, kinds: wire.Stored,
		woken: make(chan struct{})})
	if n := testing.AllocsPerRun(1000, func() {
		index++
		r.Add(wire.Stored, 0, key)
		r.Commit(index, stampOf(index))
	}); n != 0 {
		t.Errorf("%v allocations per event", n)
	}
}

func BenchmarkEvent(b *testing.B) {
	r, key := NewRing(maxRingBytes, 0, 0), fmt.Appendf(nil, "%032d", 0)
	defer r.Close()
	for index := uint64(1); b.Loop(); index++ {
		r.Add(wire.Stored, 0, key)
		r.Commit(index, index)
	}
}

// TestEntryOfPrivateMessagesFitsSmallestRing uses messages that a proxy has measured before the node made them private.
func TestEntryOfPrivateMessagesFitsSmallestRing(t *testing.T) {
	r := newRing(t, minRingBytes)
	r.SetSpare(0)
	p := wire.Part{Do: wire.DoPublish, Record: wire.Record{Value: make([]byte, 100)}}
	channel := []byte(internalkey.PrivateChannels(strings.Repeat("n", 64) + "*"))
	sealed := make([]byte, len(p.Value)+sealAllowance)
	for range MaxEntryBytes / EventBytes(&p) {
		r.AddMessage(0, channel, sealed, true)
	}
	r.Commit(2, stampOf(2))
	if floor := r.Floor(); floor != endOf(1) {
		t.Errorf("the ring has discarded the events before %v", floor)
	}
}

// TestLargestEntryFitsSmallestRing uses messages of which only one fits in a chunk of the minimum capacity.
func TestLargestEntryFitsSmallestRing(t *testing.T) {
	r := newRing(t, minRingBytes)
	r.SetSpare(0)
	p := wire.Part{Do: wire.DoPublish, Record: wire.Record{Value: make([]byte, chunkBytes/2)}}
	sealed := make([]byte, len(p.Value)+sealAllowance)
	for range MaxEntryBytes / EventBytes(&p) {
		r.AddMessage(0, nil, sealed, true)
	}
	r.Commit(2, stampOf(2))
	if floor := r.Floor(); floor != endOf(1) {
		t.Errorf("the ring has discarded the events before %v", floor)
	}
}
