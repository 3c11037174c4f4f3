package state

import (
	"fmt"
	"math"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

func TestRunningHash(t *testing.T) {
	var log [][]byte
	for i, l := range []int{9, 10, 10, 11, 11, 11} {
		log = append(log, encode(entry.Header{Stamp: uint64(1000 + i), Version: byte(l)}))
	}
	apply := func(m *Machine, index int, data []byte) {
		_, err := m.Apply(uint64(index), 1, data)
		testutil.OK(t, err)
	}
	steady, restarted, other := newMachine(t, manualFlush), newMachine(t, manualFlush), newMachine(t, manualFlush)
	for i, e := range log {
		apply(steady, i+1, e)
		apply(restarted, i+1, e)
		restarted = reopen(t, restarted)
		installed := newMachine(t, manualFlush)
		testutil.OK(t, installSnapshot(installed, snapshotBytes(t, steady)))
		want := steady.Checkpoint(math.MaxUint64)
		if (want.Hash != 0) != (e[0] >= level.RunningHash) {
			t.Errorf("at level %d: %+v", e[0], want)
		}
		if a, b := restarted.Checkpoint(want.Index), installed.Checkpoint(want.Index); a != want || b != want {
			t.Errorf("restarted %+v, installed %+v, want %+v", a, b, want)
		}
		if i == 4 {
			e = encode(entry.Header{Stamp: 1, Version: level.RunningHash})
		}
		apply(other, i+1, e)
	}
	for index, same := range map[uint64]bool{4: true, 5: false, 6: false} {
		if a, b := steady.Checkpoint(index), other.Checkpoint(index); a.Hash == 0 || (a == b) != same {
			t.Errorf("at %d: %+v and %+v", index, a, b)
		}
	}
	if c := restarted.Checkpoint(5); c.Hash != 0 {
		t.Errorf("a checkpoint from before the restart: %+v", c)
	}
}

// TestAuditIgnoresFlushes checks that an audit, which hashes the whole state as of one log entry, gives the same digest
// whichever items have been flushed. Entries applied while the audit runs must not affect the digest either.
func TestAuditIgnoresFlushes(t *testing.T) {
	g := newGenerator(1)
	machines := []*Machine{newMachine(t, manualFlush), newMachine(t, manualFlush), newMachine(t, manualFlush)}
	index := uint64(0)
	apply := func(h entry.Header, ops ...entry.Op) {
		index++
		for _, m := range machines {
			_, err := m.Apply(index, 1, encode(h, ops...))
			testutil.OK(t, err)
		}
	}
	random := func() {
		for range 5 {
			h, ops := g.entry()
			apply(h, ops...)
		}
	}
	items := uint64(0)
	for round := range 60 {
		// The first machine never flushes, the second has just flushed, and the third is in the middle of a flush.
		random()
		flush(t, machines[1])
		m := machines[2]
		set := m.takeFlushSet()
		m.backlog.inFlight = set
		if round%2 == 0 {
			testutil.OK(t, m.commit(set))
		}
		random()
		marker := fmt.Sprint("marker ", round)
		var audits []*Audit
		for _, m := range machines {
			audits = append(audits, m.NewAudit([]byte(marker)))
		}
		apply(entry.Header{Stamp: g.stamp}, removeOp(marker))
		at := index
		if round%2 == 1 {
			testutil.OK(t, m.commit(set))
		}
		m.backlog.inFlight = nil
		m.finishFlush(set)
		random()
		var want AuditResult
		for i, m := range machines {
			got, err := m.RunAudit(t.Context(), audits[i])
			testutil.OK(t, err)
			if i == 0 {
				want = got
			}
			if _, total := audits[i].Progress(); got != want || got.Index != at || got.Items != total {
				t.Fatalf("round %d, machine %d: %+v of %d items, want %+v at %d", round, i, got, total, want, at)
			}
		}
		items += want.Items
	}
	if items == 0 {
		t.Error("the states were all empty")
	}
}

// BenchmarkRunningHash measures the cost of adding one entry to the hash of all applied log entries. The cost does not
// depend on the entry's size.
func BenchmarkRunningHash(b *testing.B) {
	m, data := newMachine(b, manualFlush), encode(entry.Header{Version: level.RunningHash})
	m.c.level, m.c.hash = level.RunningHash, 1
	for index := uint64(1); b.Loop(); index++ {
		m.extendHash(index, 1, data, level.RunningHash)
	}
}
