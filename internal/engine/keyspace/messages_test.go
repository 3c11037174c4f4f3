package keyspace_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// A wideStore is a countingStore that accepts messages.
type wideStore struct{ *countingStore }

func (wideStore) CheckWide(context.Context) error { return nil }

func newWideEngine(t *testing.T) (*keyspace.Engine, *countingStore) {
	_, s := newEngine(t)
	return keyspace.New(wideStore{s}, 64<<20, nil), s
}

var everything = []wire.Filter{{Kinds: wire.RecordKinds | wire.Published, DB: wire.AnyDB}}

func publishing(run func(*keyspace.Tx) error) *keyspace.Txn {
	return &keyspace.Txn{Writes: true, Publishes: true, Run: run}
}

// TestMessagesAreWrites checks that messages keep their order among the writes, and that neither a rollback, a failure
// nor a conflict publishes a message.
func TestMessagesAreWrites(t *testing.T) {
	e, s := newWideEngine(t)
	put(t, s.Keyspace, "a", "1")
	from, failure := storetest.Now(t, s.Keyspace), errors.New("failure")
	if err := e.Do(t.Context(), publishing(func(tx *keyspace.Tx) error {
		return errors.Join(tx.Publish(0, []byte("c"), []byte("failed")), failure)
	})); !errors.Is(err, failure) {
		t.Fatalf("got the error %v", err)
	}
	conflict := sync.OnceFunc(func() { put(t, s.Keyspace, "a", "2") })
	testutil.OK(t, e.Do(t.Context(), publishing(func(tx *keyspace.Tx) error {
		publish := func(db uint8, text string) {
			data := []byte(text)
			testutil.OK(t, tx.Publish(db, []byte("c"), data))
			clear(data)
		}
		r, err := tx.Get(name("a"))
		testutil.OK(t, err)
		conflict()
		publish(0, "first")
		testutil.OK(t, tx.Put(name("b"), r))
		outer := tx.Mark()
		tx.Mark()
		publish(0, "undone")
		tx.Keep()
		tx.Undo(outer)
		publish(keyspace.ShardDB, "second")
		testutil.OK(t, tx.Put(name("a"), nil))
		tx.MarkMoved(name("a"))
		publish(0, "third")
		return tx.Put(name("b"), r)
	})))
	storetest.WantEvents(t, s.Keyspace, from, everything, "stored 1 a", "published 0 c=first", "stored 1 b",
		"published 1 c=second", "moved 1 a", "published 0 c=third")
}

// TestMovedIsForgotten checks that a record that is renamed, created again and then deleted is reported as deleted.
func TestMovedIsForgotten(t *testing.T) {
	e, s := newWideEngine(t)
	put(t, s.Keyspace, "a", "1")
	from := storetest.Now(t, s.Keyspace)
	testutil.OK(t, e.Do(t.Context(), publishing(func(tx *keyspace.Tx) error {
		testutil.OK(t, tx.Put(name("a"), nil))
		tx.MarkMoved(name("a"))
		return errors.Join(tx.Put(name("a"), &wire.Record{}), tx.Put(name("a"), nil))
	})))
	storetest.WantEvents(t, s.Keyspace, from, everything, "deleted 1 a")
}

func TestConcurrentMessagesShareCommits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const n = 100
		e, s := newWideEngine(t)
		from := storetest.Now(t, s.Keyspace)
		var wg sync.WaitGroup
		for i := range n {
			wg.Go(func() {
				testutil.OK(t, e.Do(t.Context(), publishing(func(tx *keyspace.Tx) error {
					return tx.Publish(0, fmt.Append(nil, i), nil)
				})))
			})
		}
		wg.Wait()
		channels := map[string]bool{}
		for _, event := range storetest.NextEvents(t, s.Keyspace, from, n, everything...) {
			channels[event.Key] = true
		}
		if len(channels) != n || s.commits.Load() > 2 || s.reads.Load() > 0 {
			t.Errorf("%d messages took %d commits and %d reads", len(channels), s.commits.Load(), s.reads.Load())
		}
	})
}

func TestOlderStoreRefusesMessages(t *testing.T) {
	e, _ := newEngine(t)
	err := e.Do(t.Context(), publishing(func(tx *keyspace.Tx) error { return tx.Publish(0, []byte("c"), nil) }))
	if err != keyspace.ErrNoMessages {
		t.Errorf("got the error %v", err)
	}
}
