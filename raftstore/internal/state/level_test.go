package state

import (
	"errors"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// TestLevel checks that the format level is the highest version of any applied entry, never decreases, and survives
// restarts and snapshots.
func TestLevel(t *testing.T) {
	m := newMachine(t, manualFlush)
	for _, version := range []byte{0, level.Newest, level.First} {
		applyNext(t, m, entry.Header{Stamp: 1, Version: version}, storeOp("record", wire.Condition{}))
	}
	if m.Level() != level.Newest {
		t.Errorf("got level %d, want %d", m.Level(), level.Newest)
	}
	if m = reopen(t, m); m.Level() != level.Newest {
		t.Errorf("after a restart: got level %d, want %d", m.Level(), level.Newest)
	}
	other := newMachine(t, manualFlush)
	testutil.OK(t, installSnapshot(other, snapshotBytes(t, m)))
	if other.Level() != level.Newest {
		t.Errorf("after a snapshot: got level %d, want %d", other.Level(), level.Newest)
	}
}

// TestNewerFileFormat checks that a state file from a newer release is reported with level.ErrLater, not as a foreign
// file.
func TestNewerFileFormat(t *testing.T) {
	m := newMachine(t, manualFlush)
	testutil.OK(t, m.Close())
	db, err := bbolt.Open(m.path, 0o600, nil)
	testutil.OK(t, err)
	testutil.OK(t, db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket(metaBucket).Put(formatKey, []byte("distcache state 255"))
	}))
	testutil.OK(t, db.Close())
	if _, err := Open(m.path, manualFlush); !errors.Is(err, level.ErrLater) || errors.Is(err, ErrForeign) {
		t.Error(err)
	}
}
