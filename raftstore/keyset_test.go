package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestKeySetReaderDoesNotStarve checks that a transaction that lists all keys eventually commits, even though another
// client keeps creating and deleting keys. Overwriting an existing key does not change the list, so such a write must
// not wait for the transaction.
func TestKeySetReaderDoesNotStarve(t *testing.T) {
	testutil.LargeButRaced(t)
	t.Run("memory", func(t *testing.T) {
		testutil.Bubble(t, func(t *testing.T) {
			m := store.NewMemory(0)
			defer m.Close()
			readKeySetBesideWriter(t, m, m)
		})
	})
	t.Run("raft", func(t *testing.T) {
		testutil.Bubble(t, func(t *testing.T) {
			c := testcluster.Start(t, 3)
			c.Newest()
			readKeySetBesideWriter(t, c.Followers()[0].Store, c.Leader().Store)
			readKeySetBesideWriter(t, c.Leader().Store, c.Followers()[0].Store)
		})
	})
}

func readKeySetBesideWriter(t *testing.T, reader, writer store.Keyspace) {
	ctx := t.Context()
	put := func(key []byte) error {
		_, err := writer.Put(ctx, key, wire.Record{}, wire.Condition{})
		return err
	}
	commit := func(do wire.Do, key []byte) error {
		_, err := writer.Commit(ctx, []wire.Part{{Do: do, Key: key}})
		return err
	}
	testutil.OK(t, put([]byte("existing")))

	const runTime = 50 * time.Millisecond
	work := &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error {
		found, _, err := tx.Scan(0, 0, scanorder.All, "")
		if err != nil {
			return err
		}
		time.Sleep(runTime)
		// Overwrite an existing key. While the transaction runs, it briefly blocks the creation and deletion of keys,
		// but it must not block an overwrite. Otherwise this call would wait until the block timed out, and the
		// transaction would never commit.
		if err := put([]byte("existing")); err != nil {
			return err
		}
		size, err := tx.Size(0, store.Name{Key: "hidden"})
		if err == nil && int(size) != len(found) {
			return fmt.Errorf("the transaction listed %d keys and counted %d", len(found), size)
		}
		return errors.Join(err, tx.Put(store.Name{DB: 1, Key: "result"}, &wire.Record{}))
	}}

	// Creating or deleting a key must wait for the transaction. Test each way of doing so in its own round. If they
	// were mixed, one write that waits correctly would hold up the others, and hide a write that does not wait.
	const keys = 40
	for _, round := range []struct {
		name  string
		write func(key []byte) error
	}{
		{"Put", put},
		{"Erase", func(key []byte) error { return writer.Erase(ctx, key, wire.Condition{}) }},
		{"Commit that creates", func(key []byte) error { return commit(wire.DoStore, key) }},
		{"Commit that deletes", func(key []byte) error { return commit(wire.DoErase, key) }},
	} {
		var wg sync.WaitGroup
		wg.Go(func() {
			for i := range keys {
				if err := round.write(fmt.Append(nil, "key", i)); err != nil {
					t.Errorf("%s: %v", round.name, err)
				}
				time.Sleep(runTime / 3)
			}
		})
		whileWriting, cancel := context.WithTimeout(ctx, (keys-10)*runTime/3)
		if err := keyspace.New(reader, 64<<20, nil).Do(whileWriting, work); err != nil {
			t.Errorf("beside %s: %v", round.name, err)
		}
		cancel()
		wg.Wait()
	}
}
