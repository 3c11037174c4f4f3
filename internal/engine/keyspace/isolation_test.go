package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file tests that a refused transaction or key does not make others fail with it.

// A nearlyFullStore has no space for the key "large".
type nearlyFullStore struct {
	store.Keyspace
	refusedShared bool // whether it has refused a commit that also wrote the key "small"
}

func (s *nearlyFullStore) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if ctx.Err() != nil {
		return 0, wire.Disconnected
	}
	has := func(key string) bool {
		return slices.ContainsFunc(parts, func(p wire.Part) bool { return string(p.Key) == key })
	}
	if !has("large") {
		return s.Keyspace.Commit(ctx, parts)
	}
	s.refusedShared = s.refusedShared || has("small")
	return 0, store.ErrFull
}

// TestRefusedBatchIsSplit checks that only the transaction that does not fit fails, if the store refuses a commit that
// several transactions share.
func TestRefusedBatchIsSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, slow := newEngine(t)
		s := &nearlyFullStore{Keyspace: slow}
		e := keyspace.New(s, 64<<20, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var group sync.WaitGroup
		for _, key := range []string{"first", "large", "small"} {
			group.Go(func() {
				err := e.Do(ctx, &keyspace.Txn{Names: names("count"), Writes: true, Run: func(tx *keyspace.Tx) error {
					return errors.Join(add(tx, name("count"), 1), tx.Put(name(key), &wire.Record{}))
				}})
				if want := map[string]error{"large": store.ErrFull}[key]; !errors.Is(err, want) {
					t.Errorf("%s: got %v, want %v", key, err, want)
				}
			})
			synctest.Wait()
		}
		group.Wait()
		records, err := s.Read(t.Context(), names("count"), store.Values)
		testutil.OK(t, err)
		if got := string(records[0].Value); got != "2" || !s.refusedShared {
			t.Errorf("the count is %s, want 2; a shared commit was refused: %v", got, s.refusedShared)
		}
	})
}

// A checkingStore refuses a whole read if one of its names is invalid, as a cluster does.
type checkingStore struct{ store.Keyspace }

func (s checkingStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if slices.ContainsFunc(names, func(n store.Name) bool { return codec.IsWideKey(n.Key) }) {
		return nil, wire.IDRange
	}
	return s.Keyspace.Read(ctx, names, how)
}

// TestInvalidKeyIsNotPrefetched checks that a key that the store cannot hold fails only the calls that use it.
func TestInvalidKeyIsNotPrefetched(t *testing.T) {
	_, s := newEngine(t)
	e := keyspace.New(checkingStore{s}, 64<<20, nil)
	put(t, s, "k", "v")
	long := strings.Repeat("k", wire.MaxWideKey+1)
	testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Names: names("k " + long), Run: func(tx *keyspace.Tx) error {
		if _, err := get(tx, long); err != keyspace.ErrKeyLength {
			t.Errorf("the long key: got %v, want %v", err, keyspace.ErrKeyLength)
		}
		if got, err := get(tx, "k"); got != "v" || err != nil {
			t.Errorf("the valid key: got %q, %v", got, err)
		}
		return nil
	}}))
}
