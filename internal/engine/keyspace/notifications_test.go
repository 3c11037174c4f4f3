package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestRollbackTakesBackNotifications rolls back a savepoint and a whole transaction, in a batch that commits.
func TestRollbackTakesBackNotifications(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newInterceptedEngine(t)
		var committed []notify.Code
		s.commit = func(ctx context.Context, parts []wire.Part) (uint64, error) {
			for _, p := range parts {
				committed = append(committed, p.Notifications...)
			}
			return s.Wide.Commit(ctx, parts)
		}
		remove := func(tx *keyspace.Tx) {
			testutil.OK(t, tx.Put(name("k"), nil))
			tx.Notify(name("k"), notify.Del)
		}
		undone := onK(func(tx *keyspace.Tx) error {
			mark := tx.Mark()
			remove(tx)
			tx.Undo(mark)
			return nil
		})
		failed := onK(func(tx *keyspace.Tx) error {
			remove(tx)
			return errors.New("failure")
		})
		inOneBatch(t, e, onK(incrementK), undone, failed)
		if want := []notify.Code{notify.New}; !slices.Equal(committed, want) {
			t.Errorf("committed the notifications %v, want %v", committed, want)
		}
	})
}

// TestNotificationsFailNoTransaction checks that a transaction commits although its notifications exceed their limit.
func TestNotificationsFailNoTransaction(t *testing.T) {
	e, s := newInterceptedEngine(t)
	testutil.OK(t, e.Do(t.Context(), onK(func(tx *keyspace.Tx) error {
		err := incrementK(tx)
		for range 100_000 {
			tx.Notify(name("k"), notify.Set)
		}
		return err
	})))
	s.wantK(t, "1")
}
