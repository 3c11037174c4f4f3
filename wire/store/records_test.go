package store_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestMemoryRecords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		storetest.Records(t, m)
		storetest.Keyspace(t, m)
		storetest.Wide(t, m)
		storetest.Feed(t, m)
		if n := m.Len(); n != 0 {
			t.Errorf("%d items are left", n)
		}
	})
}

// TestMemoryLimitOfRecords checks that a full store evicts records only when no session is left. Records that expire
// soonest go first, and records without an expiry go last, oldest first.
func TestMemoryLimitOfRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(2)
		defer m.Close()
		put := func(key string, timeout time.Duration) {
			t.Helper()
			if _, err := m.Put(background, []byte(key), wire.Record{Timeout: timeout}, wire.Condition{}); err != nil {
				t.Fatal(err)
			}
		}
		there := func(key string) bool { _, err := m.Load(background, []byte(key), false); return err == nil }
		mustAdd(t, m, "first", time.Hour)
		mustAdd(t, m, "second", time.Hour)
		put("lock", time.Second)
		if !there("lock") || has(m, "first") || !has(m, "second") {
			t.Error("storing a record did not evict the oldest session")
		}
		if n := m.EvictedRecords(); n != 0 {
			t.Errorf("a session was counted as %d records", n)
		}
		put("old", 0)
		put("young", 0)
		if !there("lock") || there("old") || m.Len() != 2 {
			t.Error("the idlest record of the largest group was not evicted first")
		}
		if n := m.EvictedRecords(); n != 1 {
			t.Errorf("%d records were evicted", n)
		}
		mustAdd(t, m, "session", wire.MaxTimeout)
		if !there("lock") || !there("young") || has(m, "session") {
			t.Error("the session was not evicted first")
		}
		synctest.Sleep(1000 * time.Hour)
		if !there("young") || m.Len() != 1 {
			t.Error("a record without an expiry has expired")
		}
	})
}

func TestUpdateErrors(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	want := errors.New("not a number")
	_, err := store.Update(background, m, []byte("k"), func(*wire.Record) (*wire.Record, error) { return nil, want })
	if err != want {
		t.Errorf("the error of change: %v", err)
	}
	// If every attempt conflicts with another write, Update retries until the context is canceled.
	ctx, cancel := context.WithCancel(background)
	n := 0
	_, err = store.Update(ctx, m, []byte("k"), func(*wire.Record) (*wire.Record, error) {
		if n++; n == 3 {
			cancel()
		}
		_, err := m.Put(background, []byte("k"), wire.Record{}, wire.Condition{})
		return &wire.Record{}, err
	})
	if err != wire.Disconnected || n != 3 {
		t.Errorf("%v after %d tries", err, n)
	}
}

// TestUpdateWrappedStatus checks that Update recognizes status errors that the store has wrapped, and still retries
// after a conflict.
func TestUpdateWrappedStatus(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	s := store.Func(func(ctx context.Context, r *store.Request) store.Result {
		result := store.Do(ctx, m, r)
		if result.Err != nil {
			result.Err = fmt.Errorf("in %d: %w", r.Op, result.Err)
		}
		return result
	})
	tries := 0
	_, err := store.Update(background, s, []byte("k"), func(old *wire.Record) (*wire.Record, error) {
		if tries++; tries == 1 { // simulate a concurrent write that wins the race
			_, err := m.Put(background, []byte("k"), wire.Record{}, wire.Condition{})
			return &wire.Record{}, err
		}
		return old, nil
	})
	if err != nil || tries != 2 {
		t.Errorf("%v after %d tries", err, tries)
	}
}

// countingStore wraps a store and counts its Put calls. It yields after each Load, to provoke conflicts between
// updates.
type countingStore struct {
	store.Records
	puts *atomic.Int64
}

func (c countingStore) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	r, err := c.Records.Load(ctx, key, value)
	runtime.Gosched()
	return r, err
}

func (c countingStore) Put(ctx context.Context, key []byte, r wire.Record, cond wire.Condition) (uint64, error) {
	c.puts.Add(1)
	return c.Records.Put(ctx, key, r, cond)
}

// TestTurns checks that Turns, a per-key lock for read-modify-write updates, lets concurrent updates of one key succeed
// without retries and without losing an update.
func TestTurns(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, turns := countingStore{m, new(atomic.Int64)}, store.NewTurns()
		more := func(old *wire.Record) (*wire.Record, error) {
			if old == nil {
				return new(wire.Record), nil
			}
			return &wire.Record{Value: append(bytes.Clone(old.Value), 'x')}, nil
		}
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				for range 100 {
					if _, err := turns.Update(background, s, []byte("k"), more); err != nil {
						t.Error(err)
					}
				}
			})
		}
		callers.Wait()
		r, err := m.Load(background, []byte("k"), true)
		if n := s.puts.Load(); n > 800 || len(r.Value) != 799 || err != nil {
			t.Errorf("%d Puts for 800 updates, which have made %d bytes, %v", n, len(r.Value), err)
		}

		// While one update of a key is running, a second update waits. The second update must give up if its context is
		// canceled.
		_, err = turns.Update(background, s, []byte("k"), func(*wire.Record) (*wire.Record, error) {
			ctx, cancel := context.WithCancel(background)
			cancel()
			if _, err := turns.Update(ctx, s, []byte("k"), more); err != wire.Disconnected {
				t.Errorf("canceled update waiting for the key lock: got %v, want Disconnected", err)
			}
			return nil, nil
		})
		testutil.OK(t, err)
	})
}

// TestMemoryVersionsAcrossRestarts checks that a new Memory never reuses the versions of an earlier one, so that a
// version from before a restart cannot match a newer record.
func TestMemoryVersionsAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, seen := []byte("key"), map[uint64]bool{}
		for life := range 20 {
			m := store.NewMemory(0)
			for range 100 {
				version, err := m.Put(background, key, wire.Record{}, wire.Condition{})
				if err != nil || seen[version] {
					t.Fatalf("restart %d: error %v, or version %d was reused", life, err, version)
				}
				seen[version] = true
			}
			m.Close()
			synctest.Sleep(time.Millisecond) // simulate the time that a restart takes
		}
	})
}

// TestSize checks that Size tracks the bytes stored through writes, evictions, deletions and Clear.
func TestSize(t *testing.T) {
	m := store.NewMemory(2)
	defer m.Close()
	put := func(key, value string) {
		t.Helper()
		_, err := m.Put(background, []byte(key), wire.Record{Value: []byte(value)}, wire.Condition{})
		testutil.OK(t, err)
	}
	want := func(want uint64) {
		t.Helper()
		if got, _ := m.Size(); got != want {
			t.Errorf("%d bytes, want %d", got, want)
		}
	}
	testutil.OK(t, m.Add(background, []byte("id"), []byte("data"), time.Hour))
	put("a", "12345")
	want(12)
	put("a", "1")
	want(8)
	put("b", "123") // the store is full, so this write evicts the session that was added above
	want(6)
	testutil.OK(t, m.Erase(background, []byte("a"), wire.Condition{}))
	want(4)
	testutil.OK(t, m.Clear(background))
	want(0)
}

// A sharedBufferStore returns every value in the same buffer, which has spare capacity.
type sharedBufferStore struct {
	store.Records
	buffer [16]byte
}

func (s *sharedBufferStore) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	r, err := s.Records.Load(ctx, key, value)
	r.Value = append(s.buffer[:0], r.Value...)
	return r, err
}

func TestUpdateAppendsToACopy(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	storetest.ConcurrentAppends(t, &sharedBufferStore{Records: m})
}

// TestMemoryValuesHaveNoSpareCapacity checks that readers can append to a value without Update too.
func TestMemoryValuesHaveNoSpareCapacity(t *testing.T) {
	m, key := store.NewMemory(0), []byte("k")
	defer m.Close()
	testutil.OK(t, m.Add(t.Context(), key, []byte("a"), time.Hour))
	_, err := m.Put(t.Context(), key, wire.Record{Value: []byte("a")}, wire.Condition{})
	testutil.OK(t, err)
	session, err := m.Get(t.Context(), key)
	testutil.OK(t, err)
	record, err := m.Load(t.Context(), key, true)
	testutil.OK(t, err)
	if cap(session) != 1 || cap(record.Value) != 1 {
		t.Errorf("got the capacities %d and %d, want 1", cap(session), cap(record.Value))
	}
}

// TestRefusedUpdateChangesNothing checks that a Change may edit the value in place, although Load returns the store's
// own copy.
func TestRefusedUpdateChangesNothing(t *testing.T) {
	type update func(context.Context, store.Records, []byte, store.Change) (uint64, error)
	for name, update := range map[string]update{"Update": store.Update, "Turns": store.NewTurns().Update} {
		m, key, refusal := store.NewMemory(0), []byte("credit"), errors.New("not enough credit")
		defer m.Close()
		_, err := m.Put(t.Context(), key, wire.Record{Value: []byte{10}}, wire.Condition{})
		testutil.OK(t, err)
		_, err = update(t.Context(), m, key, func(old *wire.Record) (*wire.Record, error) {
			old.Value[0] -= 30
			return nil, refusal
		})
		if err != refusal {
			t.Errorf("%s returned %v, want the error of the Change", name, err)
		}
		r, err := m.Load(t.Context(), key, true)
		testutil.OK(t, err)
		if r.Value[0] != 10 {
			t.Errorf("%s has changed the stored value", name)
		}
	}
}
