package state

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

func stagingKey(number uint32) string { return fmt.Sprint(internalkey.StagingPrefix, number) }

// stageTreeOp stores a staged tree with one page of the given size.
func stageTreeOp(number uint32, size int) entry.Op {
	return changeOf(treeParts(stagingKey(number), number, make([]byte, size), time.Minute)...)
}

// commitTreeOp moves a staged tree to key, as the last commit of a large transaction does.
func commitTreeOp(number uint32, key string) entry.Op {
	erase := partOf(wire.DoErase, stagingKey(number), nil, 0)
	erase.If.If = wire.IfPresent
	return changeOf(treeParts(key, number, nil, 0)[1], erase)
}

func wantStatus(t *testing.T, m *Machine, h entry.Header, op entry.Op, want wire.Status) {
	t.Helper()
	if got := applyNext(t, m, h, op)[0]; got != want {
		t.Fatalf("got status %d, want %d", got, want)
	}
}

// fullMachine returns a machine with a tree "big" of 1000 bytes, a lock that expires soon and a session. The header
// has limits that these three items reach exactly.
func fullMachine(t *testing.T, version byte) (*Machine, entry.Header) {
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: version}
	applyNext(t, m, h, changeOf(treeParts("big", 1, make([]byte, 1000), 0)...),
		changeOf(partOf(wire.DoStore, "lock", make([]byte, 1000), time.Second)), addOp("session", 1000, "data"))
	h.Capacity, h.Bytes = uint64(m.Len()), m.Bytes()
	return m, h
}

func TestOnlyNetGrowthEvicts(t *testing.T) {
	for _, c := range []struct {
		name    string
		level   byte
		size    int
		key     string
		records int
	}{
		{"same size", level.StagedTrees, 1000, "big", 2},
		{"larger", level.StagedTrees, 1500, "big", 1},
		{"copy", level.StagedTrees, 900, "copy", 2},
		{"older level", level.StagedTrees - 1, 900, "big", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, h := fullMachine(t, c.level)
			wantStatus(t, m, h, stageTreeOp(2, c.size), wire.OK)
			unchanged := have(t, m, "session") && m.Len() == 3 && m.Bytes() == h.Bytes && m.Expiring() == 2
			if unchanged != (c.level == level.StagedTrees) {
				t.Fatalf("after staging: %d items, %d of %d bytes", m.Len(), m.Bytes(), h.Bytes)
			}
			wantStatus(t, m, h, commitTreeOp(2, c.key), wire.OK)
			if records, _ := m.Records(); records != c.records || m.Bytes() > h.Bytes {
				t.Errorf("after the commit: %d records, %d of %d bytes", records, m.Bytes(), h.Bytes)
			}
		})
	}
}

// TestStagedTreeThatDoesNotFit checks that a commit whose tree would be evicted is refused, and evicts nothing.
func TestStagedTreeThatDoesNotFit(t *testing.T) {
	m, h := fullMachine(t, level.StagedTrees)
	wantStatus(t, m, h, stageTreeOp(2, 1500), wire.OK)
	root := treeParts("copy", 2, nil, time.Hour)[1]
	wantStatus(t, m, h, changeOf(root, partOf(wire.DoErase, stagingKey(2), nil, 0)), NotKept)
	if m.Len() != 3 {
		t.Errorf("%d items are left, want 3", m.Len())
	}
}

func TestStagedTreesAreBounded(t *testing.T) {
	m, h := fullMachine(t, level.StagedTrees)
	wantStatus(t, m, h, stageTreeOp(2, 1500), wire.OK)
	wantStatus(t, m, h, stageTreeOp(3, 1500), NotKept)
	wantStatus(t, m, h, changeOf(treeParts("", 2, make([]byte, 3000), 0)[0]), NotKept) // a page without its root

	h.Stamp += uint64(time.Minute / time.Millisecond) // The writer has died, so its tree expires.
	wantStatus(t, m, h, stageTreeOp(3, 1500), wire.OK)
	if m.TreeBytes(0, 2) != 0 {
		t.Error("the abandoned tree has not expired")
	}

	h.Bytes = 0
	for i := range uint32(internalkey.MaxStagedTrees - 1) {
		wantStatus(t, m, h, stageTreeOp(10+i, 1), wire.OK)
	}
	wantStatus(t, m, h, stageTreeOp(4, 1), NotKept)
	wantStatus(t, m, h, storeOpWithTTL(stagingKey(4), 1000), NotKept)
	wantStatus(t, m, h, stageTreeOp(3, 2000), wire.OK)
	if wantStatus(t, m, h, changeOf(partOf(wire.DoErase, "big", nil, 0)), wire.OK); m.Live(0) {
		t.Error("staged trees count as data")
	}
	wantStatus(t, m, h, clearOp(entry.ClearRecords), wire.OK)
	wantStatus(t, m, h, stageTreeOp(4, 1), wire.OK)
}

// TestStagingAccounting applies random steps of large transactions while the level rises. A machine that restarts or
// gets snapshots must agree with a machine that keeps running, and both limits must hold after every step.
func TestStagingAccounting(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	calm, busy := newMachine(t, manualFlush), newMachine(t, manualFlush)
	h := entry.Header{Stamp: 1, Version: level.StagedTrees - 1, Capacity: 6, Bytes: 3000}
	var log [][]byte
	commits, exempt := 0, 0
	for i := range 600 {
		number, key := uint32(1+i/8+r.IntN(3)), fmt.Sprint("key ", r.IntN(8))
		var op entry.Op
		n := r.IntN(40)
		switch {
		case i == 0:
			op = openSessionOp(1)
		case n == 0:
			op = changeOf(append([]entry.Part{partOf(wire.DoEmpty, "", nil, 0)},
				treeParts(stagingKey(number), number, make([]byte, 2500), time.Minute)...)...)
		case n < 12:
			op = commitTreeOp(number, key)
		case n < 26:
			op = stageTreeOp(number, r.IntN(1500))
		default:
			op = changeOf(partOf(wire.DoStore, key, make([]byte, r.IntN(800)), time.Duration(r.IntN(200))*time.Second))
		}
		if h.Stamp += uint64(r.IntN(3000)); i == 100 {
			h.Version = level.StagedTrees
		}
		log = append(log, encode(h, op))
		want, err := calm.Apply(uint64(i+1), 1, log[i])
		testutil.OK(t, err)
		got, err := busy.Apply(uint64(i+1), 1, log[i])
		testutil.OK(t, err)
		switch r.IntN(40) {
		case 0:
			busy = crash(t, busy, log)
		case 1:
			busy = reopen(t, busy)
		case 2:
			snapshot := snapshotBytes(t, busy)
			busy = newMachine(t, manualFlush)
			testutil.OK(t, installSnapshot(busy, snapshot))
		}
		staged := calm.c.stagingUsage()
		if got[0] != want[0] || busy.c.stagingUsage() != staged || busy.Len() != calm.Len() ||
			busy.Bytes() != calm.Bytes() {
			t.Fatalf("entry %d: the machines differ", i)
		}
		if h.Version == level.StagedTrees &&
			(calm.Len() > int(h.Capacity) || calm.Bytes() > h.Bytes || staged.Bytes > int(h.Bytes)) {
			t.Fatalf("entry %d: %d items, %d bytes and %d staged bytes", i, calm.Len(), calm.Bytes(), staged.Bytes)
		}
		if n > 0 && n < 12 && want[0].Status == wire.OK {
			if commits++; recordIn(t, calm, key).Version == 0 {
				t.Fatalf("entry %d: the committed tree was evicted", i)
			}
		}
		exempt += min(staged.Records, 1)
	}
	if commits < 20 || exempt < 200 {
		t.Errorf("only %d commits, and %d entries with staged trees", commits, exempt)
	}
}
