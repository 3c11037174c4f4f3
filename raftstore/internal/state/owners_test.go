package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

var withOwners = entry.Header{Stamp: 1, Version: level.Owners}

// by returns op as an operation of the named client in a cluster without access rules.
func by(owner string, op entry.Op) entry.Op {
	op.Rules, op.Owner = 1, owner
	return op
}

func reportOp(name string, size int) entry.Op {
	return changeOf(partOf(wire.DoStore, internalkey.TicketReportsPrefix+name, make([]byte, size), 0))
}

func releaseOp(pattern string) entry.Op {
	return entry.Op{Kind: entry.Erase, Identity: identity(), ID: []byte(internalkey.ReleasePrefix + pattern)}
}

// fillAs applies operations of owner until one is refused, and returns the number of the others.
func fillAs(t *testing.T, m *Machine, h entry.Header, owner string, op func(i int) entry.Op) (n int) {
	for applyNext(t, m, h, by(owner, op(n)))[0] == wire.OK {
		n++
	}
	return n
}

// viaSnapshot returns another machine that has installed a snapshot of m.
func viaSnapshot(t *testing.T, m *Machine) *Machine {
	other := newMachine(t, manualFlush)
	testutil.OK(t, installSnapshot(other, snapshotBytes(t, m)))
	return other
}

func TestFencedWriteIsNotRecorded(t *testing.T) {
	m := newMachine(t, manualFlush)
	applied, late := by("", addOp("applied", 1000, "data")), by("", addOp("late", 1000, "data"))
	late.Low = applied.Counter // The first request stays pending, so that it can be retried.
	wantStatus(t, m, withOwners, applied, wire.OK)
	rules := changeOf(partOf(wire.DoStore, internalkey.Access, []byte("{}"), 0))
	rules.Low = applied.Counter
	wantStatus(t, m, withOwners, rules, wire.OK)

	wantStatus(t, m, withOwners, applied, wire.OK) // A retry still gets its result.
	wantStatus(t, m, withOwners, late, RulesChanged)
	wantStatus(t, m, withOwners, by("blog", openSessionOp(77)), RulesChanged)
	if have(t, m, "late") {
		t.Fatal("the fenced write was applied")
	}
	d, _, err := m.Have(Records, []byte(internalkey.Access), 0)
	testutil.OK(t, err)
	late.Rules = d.Version + 1
	if wantStatus(t, m, withOwners, late, wire.OK); !have(t, m, "late") {
		t.Fatal("the retry was not applied")
	}
}

func TestNameWithMostClientSessionsLosesThem(t *testing.T) {
	m := newMachine(t, manualFlush)
	const shop, node = 100, 101 // older than all of the blog's client sessions
	open := func(ops ...entry.Op) {
		index, _ := m.Applied()
		results, err := m.Apply(index+1, 1, encode(withOwners, ops...))
		if testutil.OK(t, err); slices.Max(statuses(results)) != wire.OK {
			t.Fatal("a client session was refused")
		}
	}
	open(by("shop", openSessionOp(shop)), openSessionOp(node))
	var ops []entry.Op
	for i := range uint64(maxClientSessions + 10) {
		ops = append(ops, by("blog-1", openSessionOp(1000+i)))
	}
	open(ops...)
	m = viaSnapshot(t, m)
	open(openSessionOp(102), by("shop", openSessionOp(103)))
	wantSessions := func(n int) {
		t.Helper()
		all := m.c.clientSessions
		if len(all.byID) != n || all.find(shop) == nil || all.find(node) == nil {
			t.Fatalf("%d client sessions, want %d with those of the shop and the node", len(all.byID), n)
		}
	}
	wantSessions(maxClientSessions)
	wantStatus(t, m, withOwners, releaseOp("blog-*"), wire.NotOK)
	m = reopen(t, m)
	wantSessions(5) // with that of the test's own operations
}

func TestInternalRecordsAreSharedAmongNames(t *testing.T) {
	const size = 1 << 20
	m := newMachine(t, manualFlush)
	m.opts.HoldBytes = 2 * internalkey.MaxBytes
	fill := func(owner string) int {
		return fillAs(t, m, withOwners, owner, func(i int) entry.Op { return reportOp(fmt.Sprint(owner, i), size) })
	}
	if blog, wiki, node := fill("blog"), fill("wiki"), fill(""); blog != 11 || wiki != 6 || node != 14 {
		t.Errorf("the owners have stored %d, %d and %d MiB, want 11, 6 and 14", blog, wiki, node)
	}
	wantStatus(t, m, withOwners, by("blog", reportOp("blog0", 1)), wire.OK) // Shrinking is always allowed.
}

func TestStagedTreesAreSharedAmongNames(t *testing.T) {
	for _, c := range []struct {
		size int
		want [3]int
	}{{1, [3]int{internalkey.MaxStagedTrees, internalkey.MaxStagedTrees / 2, internalkey.MaxStagedTrees}},
		{100_000, [3]int{9, 5, 9}}} {
		m, h, number := newMachine(t, manualFlush), withOwners, uint32(0)
		h.Bytes = 1_000_000
		var got [3]int
		for i, owner := range []string{"blog", "shop", ""} {
			got[i] = fillAs(t, m, h, owner, func(int) entry.Op {
				number++
				return stageTreeOp(number, c.size)
			})
		}
		if got != c.want {
			t.Errorf("the owners have staged %v trees of %d bytes, want %v", got, c.size, c.want)
		}
	}
}

func TestReleaseFreesOnlyWhatTheNameHolds(t *testing.T) {
	m := newMachine(t, manualFlush)
	tickets := changeOf(partOf(wire.DoStore, internalkey.TicketsPrefix+"set", []byte("keys"), 0))
	applyNext(t, m, withOwners, by("blog", tickets), by("blog", reportOp("a", 1)), by("blog", reportOp("b", 1)),
		by("blog", reportOp("taken over", 1)), by("blog2", reportOp("taken over", 1)), reportOp("node", 1))
	reseal := partOf(wire.DoStore, internalkey.TicketReportsPrefix+"b", []byte("other"), 0)
	reseal.Reseal, reseal.KeepExpiry = true, true
	applyNext(t, m, withOwners, changeOf(reseal), entry.Op{Kind: entry.ClearRecords, Identity: identity()})
	applyNext(t, m, withOwners, by("blog", stageTreeOp(1, 1000)), by("shop", stageTreeOp(2, 10)),
		by("blog", stageTreeOp(3, 1000)), by("blog", commitTreeOp(3, "committed")))
	m = viaSnapshot(t, reopen(t, m))

	wantStatus(t, m, withOwners, by("shop", releaseOp("*")), wire.NotOK) // A client cannot release anything.
	wantStatus(t, m, withOwners, releaseOp("blog"), wire.NotOK)
	for key, want := range map[string]bool{internalkey.TicketsPrefix + "set": true, "committed": true,
		internalkey.TicketReportsPrefix + "a": false, internalkey.TicketReportsPrefix + "b": false,
		internalkey.TicketReportsPrefix + "taken over": true, internalkey.TicketReportsPrefix + "node": true,
		stagingKey(1): false, stagingKey(2): true} {
		if _, got, _ := m.Have(Records, []byte(key), 0); got != want {
			t.Errorf("%q exists: %v, want %v", key, got, want)
		}
	}
	if u := m.c.stagingUsage(); u.Bytes > 1000 {
		t.Errorf("the staged trees still have %d bytes", u.Bytes)
	}
}

func TestInternalRecordsDoNotChangeTheKeySet(t *testing.T) {
	m := newMachine(t, manualFlush)
	before := m.keySetVersion(0)
	if wantStatus(t, m, withOwners, by("blog", reportOp("a", 1)), wire.OK); m.keySetVersion(0) != before {
		t.Error("a client without access to database 0 has changed the version of its key set")
	}
}
