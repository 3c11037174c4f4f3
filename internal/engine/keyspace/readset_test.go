package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file tests that no result rests on data that are outdated, or that were never committed.

// TestLateTxnValidatesAnOrdinaryRead is like TestLateTxnSeesAcknowledgedWrite, for a batch whose read is not tentative.
// Only the late arrival then makes the batch validate that read.
func TestLateTxnValidatesAnOrdinaryRead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newHookedEngine(t)
		var seen string
		reader := func() *keyspace.Txn {
			return onK(func(tx *keyspace.Tx) (err error) {
				seen, err = get(tx, "k")
				return err
			})
		}
		testutil.OK(t, e.Do(t.Context(), reader())) // After a batch without writes, the next read is not tentative.
		testutil.OK(t, joinLate(t, e, s, reader))
		if seen != "new" {
			t.Errorf("the transaction read %s, want new", seen)
		}
	})
}

// TestFailedCommitFailsItsWholeBatch checks that neither a read nor a rejection reveals a write whose commit fails.
func TestFailedCommitFailsItsWholeBatch(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newInterceptedEngine(t)
		s.commit = func(context.Context, []wire.Part) (uint64, error) { return 0, wire.Disconnected }
		ifKExists := func(result error) *keyspace.Txn {
			return onK(func(tx *keyspace.Tx) error {
				if r, err := tx.Get(name("k")); r == nil {
					return err
				}
				return result
			})
		}
		for i, err := range inOneBatch(t, e, onK(incrementK), ifKExists(nil), ifKExists(errors.New("k exists"))) {
			if !errors.Is(err, wire.Disconnected) {
				t.Errorf("transaction %d: got %v, want the error of the commit", i, err)
			}
		}
	})
}

// TestOutdatedValueCausesNoMemoryError lets a tentative read return a value that exceeds the memory limit, although a
// small value has replaced it.
func TestOutdatedValueCausesNoMemoryError(t *testing.T) {
	_, s := newInterceptedEngine(t)
	const memory = 256 << 10
	put(t, s, "k", strings.Repeat("x", 2*memory))
	outdated, err := s.Read(t.Context(), names("k"), store.Values)
	testutil.OK(t, err)
	put(t, s, "k", "1")
	s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
		if how&store.Tentative != 0 {
			return slices.Clone(outdated), nil
		}
		return s.Wide.Read(ctx, names, how)
	}
	testutil.OK(t, keyspace.New(s, memory, nil).Do(t.Context(), onK(incrementK)))
	s.wantK(t, "2")
}

// TestUnconfirmedRefusalIsNotReported uses a store that has lost its quorum, and answers only tentative reads. A client
// must get the outage as its error, and not a refusal that an outdated record may have caused.
func TestUnconfirmedRefusalIsNotReported(t *testing.T) {
	e, s := newInterceptedEngine(t)
	s.commit = func(context.Context, []wire.Part) (uint64, error) { return 0, wire.DataRange }
	s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
		if names[0] == name("k") && how&store.Tentative == 0 {
			return nil, wire.Disconnected
		}
		return s.Wide.Read(ctx, names, how)
	}
	if err := e.Do(t.Context(), onK(incrementK)); err != keyspace.ErrNotExecuted {
		t.Errorf("got %v, want %v", err, keyspace.ErrNotExecuted)
	}
}

// TestScanAloneInABatchSeesOneKeySet creates a key between a scan and the commit of the scan's batch. The scan takes
// effect at that commit, so it must find the key.
func TestScanAloneInABatchSeesOneKeySet(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		e, s := newInterceptedEngine(t)
		create := sync.OnceFunc(func() { put(t, s, "other", "1") })
		var found []store.Found
		scan := onK(func(tx *keyspace.Tx) (err error) {
			found, _, err = tx.ScanAlone(1, 0, 1000, "")
			create()
			return err
		})
		testutil.OK(t, errors.Join(inOneBatch(t, e, onK(incrementK), scan)...))
		if len(found) != 2 {
			t.Errorf("the scan found %v, want k and other", found)
		}
	})
}
