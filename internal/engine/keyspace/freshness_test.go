package keyspace_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A hookedStore wraps a store with two test hooks: afterRead runs just before Read returns, and failCommit can make
// Commit fail.
type hookedStore struct {
	store.Keyspace
	afterRead  func()
	failCommit func() error
}

func (s *hookedStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := s.Keyspace.Read(ctx, names, how)
	if s.afterRead != nil {
		s.afterRead()
	}
	return records, err
}

func (s *hookedStore) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if s.failCommit != nil {
		if err := s.failCommit(); err != nil {
			return 0, err
		}
	}
	return s.Keyspace.Commit(ctx, parts)
}

func newHookedEngine(t *testing.T) (*keyspace.Engine, *hookedStore) {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	s := &hookedStore{Keyspace: m}
	return keyspace.New(s, 64<<20, nil), s
}

// stored returns the value of key in s, or "none" if the key does not exist.
func stored(t *testing.T, s store.Keyspace, key string) string {
	t.Helper()
	records, err := s.Read(t.Context(), names(key), store.Values)
	testutil.OK(t, err)
	if records[0].Version == 0 {
		return "none"
	}
	return string(records[0].Value)
}

// joinLate adds a transaction to a batch that has already read stale data, and returns that transaction's error. To
// make the data stale, it pauses the batch after a read of the key "k", and meanwhile writes "k" directly to the store.
// The last parameter builds the transaction to add.
func joinLate(t *testing.T, e *keyspace.Engine, s *hookedStore, late func() *keyspace.Txn) error {
	respond := make(chan struct{})
	s.afterRead = func() { <-respond }
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := e.Do(t.Context(), &keyspace.Txn{Names: names("k"), Writes: true, Run: func(tx *keyspace.Tx) error {
			return nil
		}}); err != nil {
			t.Error(err)
		}
	})
	synctest.Wait()
	put(t, s.Keyspace, "k", "new")
	var err error
	txn := late()
	txn.Names, txn.Writes = names("k"), true
	wg.Go(func() { err = e.Do(t.Context(), txn) })
	synctest.Wait()
	close(respond)
	wg.Wait()
	return err
}

// TestLateTxnSeesAcknowledgedWrite checks that a transaction that joins a batch after the batch's read still sees every
// write acknowledged before the transaction arrived.
func TestLateTxnSeesAcknowledgedWrite(t *testing.T) {
	errMissing := errors.New("the transaction did not see the record")
	require := func(tx *keyspace.Tx) error {
		r, err := tx.Get(name("k"))
		if err == nil && r == nil {
			return errMissing
		}
		return err
	}
	for _, c := range []struct {
		name    string
		run     func(*keyspace.Tx) error
		watches bool
		want    string
	}{
		{"refusal", require, false, "new"},
		{"watch", require, true, "new"},
		{"delete if present", func(tx *keyspace.Tx) error {
			if r, err := tx.Look(name("k")); r == nil {
				return err
			}
			return tx.Put(name("k"), nil)
		}, false, "none"},
		{"blind delete", func(tx *keyspace.Tx) error { return tx.Put(name("k"), nil) }, false, "none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e, s := newHookedEngine(t)
				testutil.OK(t, joinLate(t, e, s, func() *keyspace.Txn {
					txn := &keyspace.Txn{Run: c.run}
					if c.watches {
						records, err := s.Keyspace.Read(t.Context(), names("k"), 0)
						testutil.OK(t, err)
						txn.Watched = map[store.Name]uint64{name("k"): records[0].Version}
					}
					return txn
				}))
				if got := stored(t, s, "k"); got != c.want {
					t.Errorf("k is %s, want %s", got, c.want)
				}
			})
		})
	}
}

// TestPartialCommitIsAnUnknownOutcome checks a transaction that is too large for one commit. If its first commit
// succeeds and its second fails, it must report an unknown outcome. It must not report ErrFull, which promises that
// nothing changed.
func TestPartialCommitIsAnUnknownOutcome(t *testing.T) {
	e, s := newHookedEngine(t)
	commits := 0
	s.failCommit = func() error {
		if commits++; commits > 1 {
			return store.ErrFull
		}
		return nil
	}
	err := e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) (err error) {
		for i := range 2 * wire.MaxParts {
			err = errors.Join(err, tx.Put(name(strconv.Itoa(i)), &wire.Record{}))
		}
		return err
	}})
	if err != wire.Disconnected {
		t.Errorf("got %v, want %v", err, wire.Disconnected)
	}
}

// TestUnknownRequestIsNotCached checks that the engine uses multi-key commits as soon as the store is upgraded to
// support them.
func TestUnknownRequestIsNotCached(t *testing.T) {
	e, s := newHookedEngine(t)
	txn := &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error { return add(tx, name("k"), 1) }}
	s.failCommit = func() error { return wire.UnknownRequest }
	if err := e.Do(t.Context(), txn); err != keyspace.ErrUnsupported {
		t.Fatalf("before the upgrade: got %v, want %v", err, keyspace.ErrUnsupported)
	}
	s.failCommit = nil
	testutil.OK(t, e.Do(t.Context(), txn))
}

// TestSlowTxnDoesNotStarve checks that a slow transaction finishes although another writer constantly overwrites its
// record, and that the other writer resumes afterwards.
func TestSlowTxnDoesNotStarve(t *testing.T) {
	for _, writes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			e, s := newHookedEngine(t)
			ctx, stop := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer stop()
			wg.Go(func() {
				for ctx.Err() == nil {
					put(t, s, "hot", "1")
					time.Sleep(time.Millisecond)
				}
			})
			for range 3 {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
				defer cancel()
				testutil.OK(t, e.Do(ctx, &keyspace.Txn{Writes: writes, Run: func(tx *keyspace.Tx) error {
					_, first := get(tx, "hot")
					time.Sleep(500 * time.Millisecond)
					if _, second := get(tx, "other"); !writes || first != nil {
						return errors.Join(first, second)
					}
					return add(tx, name("hot"), 1)
				}}))
				synctest.Sleep(2 * time.Millisecond)
				if got := stored(t, s, "hot"); got != "1" {
					t.Errorf("the other writer is still delayed: hot is %s", got)
				}
			}
		})
	}
}

// A slowClear is a store without transaction support whose Clear takes one second.
type slowClear struct{ store.Records }

func (s slowClear) Clear(ctx context.Context) error {
	time.Sleep(time.Second)
	return s.Records.Clear(ctx)
}

// TestLegacyStoreFlushesBeforeItStores checks that, on a store without transaction support, a flush does not delete a
// record that the same transaction writes after the flush.
func TestLegacyStoreFlushesBeforeItStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		e := keyspace.New(slowClear{m}, 64<<20, nil)
		testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error {
			tx.Empty(0)
			return tx.Put(store.Name{Key: "k"}, &wire.Record{})
		}}))
		if _, err := m.Load(t.Context(), []byte("k"), false); err != nil {
			t.Errorf("the record that was stored after the flush: %v", err)
		}
	})
}
