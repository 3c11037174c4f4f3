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

// TestTentativeReadsFollowWrites checks that a transaction that writes nothing validates its tentative read, and that
// the next transaction on that key then needs only one read.
func TestTentativeReadsFollowWrites(t *testing.T) { synctest.Test(t, testTentativeReadsFollowWrites) }

func testTentativeReadsFollowWrites(t *testing.T) {
	_, c := newEngine(t)
	s := &recordingStore{countingStore: c}
	e := keyspace.New(s, 64<<20, nil)
	for i, step := range []struct {
		writes bool
		want   []store.How
	}{
		{true, []store.How{store.Tentative}},
		{false, []store.How{store.Tentative, 0}},
		{false, []store.How{0}},
		{true, []store.How{0}},
		{true, []store.How{store.Tentative}},
	} {
		s.modes = nil
		testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Names: names("a"), Writes: true, Brief: true,
			Run: func(tx *keyspace.Tx) error {
				if _, err := tx.Look(name("a")); err != nil || !step.writes {
					return err
				}
				return tx.Put(name("a"), &wire.Record{Value: []byte("1")})
			}}))
		if !slices.Equal(s.modes, step.want) {
			t.Errorf("step %d: reads %v, want %v", i, s.modes, step.want)
		}
	}
}

// An outdatedStore answers tentative reads as if no record existed, and fails all commits with commitErr.
type outdatedStore struct {
	store.Keyspace
	commitErr error
}

func (s *outdatedStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if how&store.Tentative != 0 {
		return make([]wire.Record, len(names)), nil
	}
	return s.Keyspace.Read(ctx, names, how)
}

func (s *outdatedStore) Commit(context.Context, []wire.Part) (uint64, error) { return 0, s.commitErr }

// TestCommitAfterOutdatedRead checks that a client does not get the refusal of a commit that only an outdated record
// has caused, and that a commit with an unknown outcome is not retried.
func TestCommitAfterOutdatedRead(t *testing.T) {
	for commitErr, want := range map[error]error{
		wire.Denied: nil, wire.Full: nil, store.ErrFull: nil, wire.DataRange: nil, wire.NotOK: nil,
		wire.Disconnected: wire.Disconnected, context.DeadlineExceeded: context.DeadlineExceeded,
	} {
		_, c := newEngine(t)
		put(t, c.Keyspace, "a", "1")
		e := keyspace.New(&outdatedStore{c.Keyspace, commitErr}, 64<<20, nil)
		err := e.Do(t.Context(), &keyspace.Txn{Names: names("a"), Writes: true, Run: func(tx *keyspace.Tx) error {
			if r, err := tx.Get(name("a")); r != nil || err != nil {
				return err
			}
			return tx.Put(name("a"), &wire.Record{Value: []byte("2")})
		}})
		if err != want {
			t.Errorf("after a commit that failed with %v: got %v, want %v", commitErr, err, want)
		}
	}
}

// TestLongReaderReadsTentatively checks that a transaction that discovers its keys one by one costs the leader no
// quorum check per key. Its retry must read normally.
func TestLongReaderReadsTentatively(t *testing.T) { synctest.Test(t, testLongReaderReadsTentatively) }

func testLongReaderReadsTentatively(t *testing.T) {
	_, c := newEngine(t)
	s := &recordingStore{countingStore: c}
	const tentative, normal = store.Tentative, store.How(0)
	runs := 0
	testutil.OK(t, keyspace.New(s, 64<<20, nil).Do(t.Context(), &keyspace.Txn{Run: func(tx *keyspace.Tx) error {
		for _, n := range names("a b c d") {
			if _, err := tx.Look(n); err != nil {
				return err
			}
		}
		if runs++; runs == 1 {
			put(t, c, "d", "changed")
		}
		return nil
	}}))
	// Each run ends with a read that validates the others.
	want := []store.How{normal, normal, tentative, tentative, normal, normal, normal, normal, normal, normal}
	if !slices.Equal(s.modes, want) {
		t.Errorf("reads %v, want %v", s.modes, want)
	}
}
