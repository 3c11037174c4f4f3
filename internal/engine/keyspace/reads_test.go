package keyspace_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestReads checks that the records in Txn.Reads are fetched in the same read as Txn.Names, and that transactions do
// not block each other on Txn.Reads.
func TestReads(t *testing.T) {
	e, s := newEngine(t)
	put(t, s, "a", "old")
	put(t, s, "b", "shared")
	put(t, s, "c", "old")
	change := func(key string, during func()) error {
		return e.Do(t.Context(), &keyspace.Txn{Names: []store.Name{name(key)}, Reads: []store.Name{name("b")},
			Writes: true, Run: func(tx *keyspace.Tx) error {
				for _, key := range []string{key, "b"} {
					if r, err := tx.Get(name(key)); err != nil || r == nil {
						t.Errorf("%s: %v, %v", key, r, err)
					}
				}
				during()
				return tx.Put(name(key), &wire.Record{Value: []byte("new")})
			}})
	}
	before := s.reads.Load()
	testutil.OK(t, change("a", func() {}))
	if n := s.reads.Load() - before; n != 1 {
		t.Errorf("got %d store reads, want 1", n)
	}
	testutil.OK(t, change("a", func() { testutil.OK(t, change("c", func() {})) }))
}

// A recordingStore wraps a store and records the flags of every Read.
type recordingStore struct {
	*countingStore
	modes []store.How
}

func (s *recordingStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	s.modes = append(s.modes, how&^store.Roots)
	return s.countingStore.Read(ctx, names, how)
}

// TestTurnIsRequestedOnce checks that a transaction that holds a turn (a short lease on a key) does not request a
// second turn to read the key's value. The second turn would start only after the first expired, and another node could
// write in between.
func TestTurnIsRequestedOnce(t *testing.T) { synctest.Test(t, testTurnIsRequestedOnce) }

func testTurnIsRequestedOnce(t *testing.T) {
	_, c := newEngine(t)
	s := &recordingStore{countingStore: c}
	e := keyspace.New(s, 64<<20, nil)
	put(t, c, "a", "1")
	quicker := true // quicker makes the first run of the transaction lose to another writer.
	testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Names: names("a"), Writes: true, Brief: true,
		Run: func(tx *keyspace.Tx) error {
			if _, err := tx.Get(name("a")); err != nil {
				return err
			}
			if quicker {
				put(t, c, "a", "2")
				quicker = false
			}
			return tx.Put(name("a"), &wire.Record{Value: []byte("3")})
		}}))
	want := []store.How{store.Tentative, store.Tentative | store.Values, store.ToChange, store.Values}
	if !slices.Equal(s.modes, want) {
		t.Errorf("reads %v, want %v", s.modes, want)
	}
}
