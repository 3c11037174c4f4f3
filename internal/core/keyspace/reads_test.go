package keyspace_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// What works read besides their own records comes with these, and works with the same Reads don't wait for each other.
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
		t.Errorf("%d reads", n)
	}
	testutil.OK(t, change("a", func() { testutil.OK(t, change("c", func() {})) }))
}

// A turned store notes for which records a turn was asked, and which Read was without one.
type recordingStore struct {
	*countingStore
	modes []store.How
}

func (s *recordingStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	s.modes = append(s.modes, how)
	return s.countingStore.Read(ctx, names, how)
}

// Who has the turn to change a record does not ask for another one to read its value: that would begin when this one is
// over, and somebody else's may come between them.
func TestTurnIsRequestedOnce(t *testing.T) { synctest.Test(t, testTurnIsRequestedOnce) }

func testTurnIsRequestedOnce(t *testing.T) {
	_, c := newEngine(t)
	s := &recordingStore{countingStore: c}
	e := keyspace.New(s, 64<<20, nil)
	put(t, c, "a", "1")
	quicker := true // another node, once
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
	if want := []store.How{0, store.Values, store.ToChange, store.Values}; !slices.Equal(s.modes, want) {
		t.Errorf("reads %v, want %v", s.modes, want)
	}
}
