package keyspace_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// fill returns a transaction that stores count values of 1 MiB, without reading anything.
func fill(count int) *keyspace.Txn {
	value := make([]byte, 1<<20)
	return &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) (err error) {
		for i := 0; i < count && err == nil; i++ {
			err = tx.Put(name(strconv.Itoa(i)), &wire.Record{Value: value})
		}
		return err
	}}
}

// wantKeys checks the number of keys in the tests' database, including those of staged pieces.
func (s *interceptedStore) wantKeys(t *testing.T, want int) {
	t.Helper()
	found, _, err := s.Wide.Scan(t.Context(), name("").DB, 0, 1000, nil)
	if err != nil || len(found) != want {
		t.Errorf("got %d keys and error %v, want %d keys", len(found), err, want)
	}
}

func TestLargeTransactionIsAtomic(t *testing.T) {
	e, s := newInterceptedEngine(t)
	commits := 0
	s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
		if counts, _ := s.Count(ctx); counts[name("").DB].Records > 0 {
			t.Errorf("keys are visible after %d commits", commits)
		}
		if commits++; commits == 3 { // The staged pieces get lost, so the transaction must start again.
			_, err := s.Wide.Commit(ctx, []wire.Part{{Do: wire.DoEmpty, DB: name("").DB}})
			testutil.OK(t, err)
		}
		return s.Wide.Commit(ctx, parts)
	}
	testutil.OK(t, e.Do(t.Context(), fill(6)))
	s.wantKeys(t, 6)
}

func TestLargeTransactionEmptiesItsDatabaseFirst(t *testing.T) {
	e, s := newInterceptedEngine(t)
	put(t, s, "old", "value")
	testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error {
		return errors.Join(tx.Empty(name("").DB), fill(6).Run(tx))
	}}))
	s.wantKeys(t, 6)
}

// TestFailedPieceHasNoEffect checks that the client learns that nothing was stored, and that no piece is left behind.
func TestFailedPieceHasNoEffect(t *testing.T) {
	for failure, want := range map[error]error{
		store.ErrFull:     store.ErrFull,
		wire.Disconnected: keyspace.ErrNotExecuted,
	} {
		e, s := newInterceptedEngine(t)
		commits := 0
		s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
			if commits++; commits == 3 {
				return 0, failure
			}
			return s.Wide.Commit(ctx, parts)
		}
		if err := e.Do(t.Context(), fill(6)); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
		s.wantKeys(t, 0)
	}
}

func TestLargeTransactionIsLimited(t *testing.T) {
	e, s := newInterceptedEngine(t)
	if err := e.Do(t.Context(), fill(stagedcommit.MaxBytes>>20)); err != keyspace.ErrTooLarge {
		t.Errorf("got %v, want %v", err, keyspace.ErrTooLarge)
	}
	s.wantKeys(t, 0)
	testutil.OK(t, e.Do(t.Context(), fill(stagedcommit.MaxBytes>>20-1)))
	s.wantKeys(t, stagedcommit.MaxBytes>>20-1)
}

// TestStoreThatCannotStage checks that a large transaction still succeeds on a store that cannot stage it.
func TestStoreThatCannotStage(t *testing.T) {
	e, s := newInterceptedEngine(t)
	s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
		if parts[0].If.If == wire.IfPresent {
			return 0, wire.OtherVersion
		}
		return s.Wide.Commit(ctx, parts)
	}
	testutil.OK(t, e.Do(t.Context(), fill(6)))
	s.wantKeys(t, 6)
}

// TestEventsOfLargeTransactionAreLimited checks that the events of a transaction must fit the smallest feed.
func TestEventsOfLargeTransactionAreLimited(t *testing.T) {
	const size = wire.MaxWideKey
	for title, write := range map[string]func(tx *keyspace.Tx, i int) error{
		"messages": func(tx *keyspace.Tx, _ int) error { return tx.Publish(0, nil, make([]byte, size)) },
		"keys": func(tx *keyspace.Tx, i int) error {
			return tx.Put(name(fmt.Sprintf("%0*d", size, i)), &wire.Record{})
		},
	} {
		const tooMany = feed.MaxEntryBytes / size
		for count, want := range map[int]error{tooMany: keyspace.ErrTooManyEvents, tooMany * 96 / 100: nil} {
			e, _ := newInterceptedEngine(t)
			err := e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) (err error) {
				for i := 0; i < count && err == nil; i++ {
					err = write(tx, i)
				}
				return err
			}})
			if err != want {
				t.Errorf("%d %s: got %v, want %v", count, title, err, want)
			}
		}
	}
}
