package state

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// keySetOf returns the number that changes whenever a key is created or deleted in database 0. It returns 0 if the
// cluster's format level is too low to have that number.
func keySetOf(t *testing.T, m *Machine) uint64 {
	t.Helper()
	all, _, err := m.GetAll([]Name{{Records, []byte(virtualkey.KeySet)}}, true, 1, 0)
	testutil.OK(t, err)
	return all[0].Version
}

// TestKeySetVersionStartsAtItsLevel checks that key creations and deletions are not counted before the cluster reaches
// format level level.KeySetVersions. Older state files do not store the count, so it would differ between nodes after a
// restart.
func TestKeySetVersionStartsAtItsLevel(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, entry.Header{Stamp: 1, Version: level.KeyspaceFirst}, storeOp("a", wire.Condition{}))
	if v := keySetOf(t, m); v != 0 {
		t.Errorf("version %d at level %d", v, m.Level())
	}
	other := newMachine(t, manualFlush)
	testutil.OK(t, installSnapshot(other, snapshotBytes(t, m)))
	applyNext(t, m, entry.Header{Stamp: 2, Version: level.KeySetVersions})
	applyNext(t, other, entry.Header{Stamp: 2, Version: level.KeySetVersions})
	if a, b := keySetOf(t, m), keySetOf(t, other); a == 0 || a != b {
		t.Errorf("the versions are %d and %d, want the same one above 0", a, b)
	}
}

func TestKeySetVersionIsInFileAndSnapshot(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, entry.Header{Stamp: 1, Version: level.KeySetVersions}, storeOp("a", wire.Condition{}))
	want := keySetOf(t, m)
	m = reopen(t, m)
	other := newMachine(t, manualFlush)
	testutil.OK(t, installSnapshot(other, snapshotBytes(t, m)))
	if a, b := keySetOf(t, m), keySetOf(t, other); a != want || b != want {
		t.Errorf("version %d after a restart and %d from a snapshot, want %d", a, b, want)
	}
}

// TestKeySetVersionIsNotReusedAfterRecovery checks that two different sets of keys in a database never get the same
// version number, even if a recovery from quorum loss drops the newest log entries. A client may still hold a version
// from the dropped entries.
func TestKeySetVersionIsNotReusedAfterRecovery(t *testing.T) {
	h := entry.Header{Stamp: 1, Version: level.KeySetVersions}
	lost, recovered := newMachine(t, manualFlush), newMachine(t, manualFlush)
	applyNext(t, lost, h, storeOp("a", wire.Condition{}))
	testutil.OK(t, recovered.Recover(1, 1))
	applyNext(t, recovered, h, storeOp("b", wire.Condition{}))
	if v := keySetOf(t, lost); v == keySetOf(t, recovered) {
		t.Errorf("two different sets of keys have version %d", v)
	}
}

func TestScanAllFitsIntoOneResponse(t *testing.T) {
	m := newMachine(t, manualFlush)
	keys := scanorder.MaxBytes/wire.MaxKey + 1000
	for i := range keys {
		key := fmt.Appendf(nil, "%0*d", wire.MaxKey, i)
		m.c.spaces[Records].index.insert(key, metadata{expiry: never, seq: uint64(i + 1)}, 0)
	}
	first, next, err := m.Scan(Records, 0, scanorder.All, nil, 0)
	if err != nil || next == 0 || len(first)*(2+wire.MaxKey) > framing.MaxLaterPayload {
		t.Fatalf("the first step returned %d keys, cursor %d, error %v", len(first), next, err)
	}
	rest, next, err := m.Scan(Records, next, scanorder.All, nil, 0)
	if err != nil || next != 0 || len(first)+len(rest) != keys {
		t.Errorf("two steps returned %d of %d keys, cursor %d, error %v", len(first)+len(rest), keys, next, err)
	}
}
