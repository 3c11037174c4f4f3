package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file tests changes of a record's expiry that are concurrent with other transactions.

func expireK(tx *keyspace.Tx) error { return tx.SetExpiry(name("k"), &wire.Record{Timeout: time.Hour}) }

// wantTTL checks the remaining TTL of a stored key, which is 0 if the key never expires.
func (s *interceptedStore) wantTTL(t *testing.T, key string, want time.Duration) {
	t.Helper()
	records, err := s.Wide.Read(t.Context(), names(key), 0)
	testutil.OK(t, err)
	if got := records[0].Timeout; got != want {
		t.Errorf("%s has the TTL %v, want %v", key, got, want)
	}
}

// TestTouchFailsAWatch checks that a change of only the expiry counts as a write for a transaction of the same batch.
func TestTouchFailsAWatch(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newInterceptedEngine(t)
		put(t, s, "k", "1")
		versions, err := e.Versions(t.Context(), names("k"))
		testutil.OK(t, err)
		watcher := onK(incrementK)
		watcher.Watched = map[store.Name]uint64{name("k"): versions[0]}
		got := inOneBatch(t, e, onK(expireK), watcher)
		if want := []error{nil, keyspace.ErrWatched}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// TestTouchIsConditional checks that a client does not extend a lock that another client takes just before the commit.
func TestTouchIsConditional(t *testing.T) {
	e, s := newInterceptedEngine(t)
	put(t, s, "k", "mine")
	testutil.OK(t, e.Do(t.Context(), onK(func(tx *keyspace.Tx) error {
		if owner, err := get(tx, "k"); owner != "mine" {
			return err
		}
		put(t, s, "k", "theirs")
		return expireK(tx)
	})))
	s.wantTTL(t, "k", 0)
}

// TestLateCommitRenewsOnlyItsOwnRecords confirms a commit of two records after a minute. Meanwhile, another client has
// replaced one of the records.
func TestLateCommitRenewsOnlyItsOwnRecords(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newInterceptedEngine(t)
		s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
			s.commit = s.Wide.Commit
			version, err := s.Commit(ctx, parts)
			put(t, s, "replaced", "without a TTL")
			time.Sleep(time.Minute)
			return version, err
		}
		txn := onK(func(tx *keyspace.Tx) error {
			r := &wire.Record{Timeout: time.Hour}
			return errors.Join(tx.Put(name("k"), r), tx.Put(name("replaced"), r))
		})
		txn.Resend = &resend.Write{Timeout: time.Second, While: func() bool { return true }}
		testutil.OK(t, e.Do(t.Context(), txn))
		s.wantTTL(t, "k", time.Hour)
		s.wantTTL(t, "replaced", 0)
	})
}
