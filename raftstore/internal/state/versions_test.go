package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/recovery"
	"github.com/distcache/distcache/wire"
)

func storeOp(key string, c wire.Condition) entry.Op {
	return entry.Op{Kind: entry.Store, Identity: identity(), ID: []byte(key), Data: []byte("value"), If: c}
}

// TestGenerationWraparound checks that deleted items do not reappear when generation numbers wrap around, however
// quickly namespaces are cleared.
func TestGenerationWraparound(t *testing.T) {
	o := manualFlush
	// Turn backpressure back on, so that Machine.Apply waits for flushes. A HoldBytes of math.MaxInt turns it off.
	o.HoldBytes--
	m := newMachine(t, o)
	applyNext(t, m, entry.Header{Stamp: 1}, addOp("gone", 60_000, "data"), storeOp("gone", wire.Condition{}))
	flush(t, m)
	const together = 64 // operations per log entry
	clear := slices.Repeat([]entry.Op{clearOp(entry.ClearSessions), clearOp(entry.ClearRecords)}, together/2)
	// Use up all generation numbers. Each operation empties a namespace, which takes a new number.
	for range 1 << generationBits / together {
		applyNext(t, m, entry.Header{Stamp: 2}, clear...)
	}
	applyNext(t, m, entry.Header{Stamp: 3}, storeOp("gone", wire.Condition{If: wire.IfAbsent}))
	if m = reopen(t, m); m.Len() != 1 || have(t, m, "gone") {
		t.Errorf("%d items after a restart; the session is back: %v", m.Len(), have(t, m, "gone"))
	}
	replace := slices.Repeat([]entry.Op{stageOp("refused"), replaceOp("refused", 0, false)}, together/2)
	// Use up all generation numbers again, this time with refused restores. Each takes new numbers but deletes no live
	// item.
	for range 1 << generationBits / together {
		applyNext(t, m, entry.Header{Stamp: 4}, replace...)
	}
	if m.Len() != 1 {
		t.Errorf("%d items in the end", m.Len())
	}
}

// TestVersionsNotReusedAfterDataLoss checks that record versions that clients may have seen are not reissued after the
// writes are lost. Such a loss happens in a recovery, or in a restore into a new cluster.
func TestVersionsNotReusedAfterDataLoss(t *testing.T) {
	versions := map[uint64]bool{}
	for life := range uint64(3) {
		m := newMachine(t, manualFlush)
		stamp := 1_700_000_000_000 + life*1000
		applyNext(t, m, entry.Header{Stamp: stamp}, openSessionOp(7))
		for i := range uint64(20) {
			op := storeOp("key", wire.Condition{})
			op.Identity = entry.Identity{Origin: 7, Counter: i + 1, Low: 1}
			index, _ := m.Applied()
			r, err := m.Apply(index+1, 1, encode(entry.Header{Stamp: stamp + i}, op))
			testutil.OK(t, err)
			if versions[r[0].Version] || r[0].Status != wire.OK {
				t.Fatalf("life %d: version %d again, %d", life, r[0].Version, r[0].Status)
			}
			versions[r[0].Version] = true
		}
	}
}

// storeOps returns count operations that store records, as requests of client session 7. It increments *number for each
// request.
func storeOps(count int, number *uint64) (ops []entry.Op) {
	for range count {
		*number++
		op := storeOp(fmt.Sprint("key", *number%1000), wire.Condition{})
		op.Identity = entry.Identity{Origin: 7, Counter: *number, Low: *number}
		ops = append(ops, op)
	}
	return ops
}

// TestVersionsAfterARecovery checks that no record version is issued twice when a cluster is recovered from a node that
// lacks the newest log entries. The test writes faster than versionsPerMs, so a skip based on elapsed time alone would
// be too small.
func TestVersionsAfterARecovery(t *testing.T) {
	// The test applies one log entry per millisecond.
	const start, perEntry, lost = 1_700_000_000_000, 2*versionsPerMs + 1, 5
	all, survivor := newMachine(t, manualFlush), newMachine(t, manualFlush)
	stamp, n := uint64(start), uint64(0)
	put := func(m ...*Machine) (versions []uint64) {
		ops := storeOps(perEntry, &n)
		e := encode(entry.Header{Stamp: stamp}, ops...)
		stamp++
		for _, m := range m {
			index, _ := m.Applied()
			results, err := m.Apply(index+1, 1, e)
			testutil.OK(t, err)
			for _, r := range results {
				versions = append(versions, r.Version)
			}
		}
		return versions
	}
	for _, m := range []*Machine{all, survivor} {
		_, err := m.Apply(1, 1, encode(entry.Header{Stamp: start}, openSessionOp(7)))
		testutil.OK(t, err)
	}
	for range 10 {
		put(all, survivor)
	}
	given := map[uint64]bool{}
	for range lost {
		for _, v := range put(all) {
			given[v] = true
		}
	}
	index, term := survivor.Applied()
	testutil.OK(t, survivor.Recover(index+1, term))
	survivor = reopen(t, survivor)
	if now, _ := survivor.Applied(); now != index+1 {
		t.Errorf("got applied index %d, want %d", now, index+1)
	}
	for range lost {
		for _, v := range put(survivor) {
			if given[v] || v == 0 {
				t.Fatalf("version %d was issued before", v)
			}
		}
	}
}

// TestVersionsAfterARecoveryOfTwo checks record versions after a cluster is recovered from two nodes that lack the last
// log entries. Both nodes must issue the same versions, and must not reissue any from the lost entries.
func TestVersionsAfterARecoveryOfTwo(t *testing.T) {
	const perEntry, entries, before = 2*versionsPerMs + 1, 20, 5
	lost, first, second := newMachine(t, manualFlush), newMachine(t, manualFlush), newMachine(t, manualFlush)
	n := uint64(0)
	put := func(index, term uint64, machines ...*Machine) (versions [][]uint64) {
		ops := storeOps(perEntry, &n)
		e := encode(entry.Header{Stamp: 1_700_000_000_000 + index, Version: level.KeyspaceFirst}, ops...)
		for _, m := range machines {
			results, err := m.Apply(index, term, e)
			testutil.OK(t, err)
			var list []uint64
			for _, r := range results {
				list = append(list, r.Version)
			}
			versions = append(versions, list)
		}
		return versions
	}
	for _, m := range []*Machine{lost, first, second} {
		_, err := m.Apply(1, before, encode(entry.Header{Stamp: 1, Version: level.KeyspaceFirst}, openSessionOp(7)))
		testutil.OK(t, err)
	}
	given := map[uint64]bool{}
	for i := range uint64(entries) {
		have := []*Machine{lost, first, second}
		if i >= entries/2 {
			have = have[:1]
		}
		for _, v := range put(2+i, before, have...)[0] {
			given[v] = true
		}
	}
	second = reopen(t, second)
	term := recovery.FirstTerm(before) + 1
	first.Advance(2+entries/2, term)
	second.Advance(2+entries/2, term)
	for i := range uint64(entries) {
		all := put(3+entries/2+i, term+i, first, second)
		if !slices.Equal(all[0], all[1]) {
			t.Fatalf("entry %d: the survivors give different versions", i)
		}
		for _, v := range all[0] {
			if given[v] || v == 0 {
				t.Fatalf("version %d was issued before", v)
			}
		}
	}
}

// TestVersionsNeedTheFormat stores a record and deletes it again, so that only the write's saved result remains. It
// checks that the state file is still marked with the newer format, because releases without records would misread that
// result.
func TestVersionsNeedTheFormat(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, entry.Header{Stamp: 1}, addOp("session", 60_000, "data"))
	flush(t, m)
	if m.c.format != 0 {
		t.Errorf("with only a session: got format %d, want 0", m.c.format)
	}
	erase := storeOp("gone", wire.Condition{})
	erase.Kind, erase.Identity = entry.Erase, identity()
	applyNext(t, m, entry.Header{Stamp: 1}, storeOp("gone", wire.Condition{}), erase)
	flush(t, m)
	if m = reopen(t, m); m.c.format != spacesFormat {
		t.Errorf("with the version of a record that is gone the file's format is %d", m.c.format)
	}
}

func TestExpiring(t *testing.T) {
	m := newMachine(t, manualFlush)
	session := addOp("session", 1000, "data")
	lasts, ends := storeOp("lasts", wire.Condition{}), storeOp("ends", wire.Condition{})
	again := storeOp("again", wire.Condition{})
	ends.Timeout, again.Timeout = 1000, 1000
	applyNext(t, m, entry.Header{Stamp: 1}, session, lasts, ends, again)
	again = storeOp("again", wire.Condition{}) // overwrite the record with one that has no TTL
	applyNext(t, m, entry.Header{Stamp: 1}, again)
	flush(t, m)
	for range 2 {
		if m.Expiring() != 2 || m.Len() != 4 {
			t.Errorf("%d of %d items have an expiry", m.Expiring(), m.Len())
		}
		m = reopen(t, m)
	}
	applyNext(t, m, entry.Header{Stamp: 5000})
	if m.Expiring() != 0 || m.Len() != 2 {
		t.Errorf("later %d of %d items have an expiry", m.Expiring(), m.Len())
	}
}
