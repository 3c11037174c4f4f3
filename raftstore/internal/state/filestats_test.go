package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMeasuringBeginsNoTransaction checks that the periodic measurements cannot wait for bbolt under Machine.mu.
func TestMeasuringBeginsNoTransaction(t *testing.T) {
	m := newMachine(t, manualFlush)
	_, r, err := m.Stream()
	testutil.OK(t, err)
	defer r.Close()
	before := m.db.Stats().TxN
	m.Flushed()
	m.AbortSlowReaders(DiskSpace{Free: 1 << 30})
	if n := m.db.Stats().TxN - before; n != 0 {
		t.Errorf("%d transactions began", n)
	}
}

func TestReportedSizeFollowsTheFile(t *testing.T) {
	m := newMachine(t, manualFlush)
	var previous int64
	check := func(after string) {
		t.Helper()
		_, got := m.Flushed()
		if want := fileSize(m.db); got != want || got == previous {
			t.Errorf("after %s: got %d, want %d, which must differ from %d", after, got, want, previous)
		}
		previous = got
	}
	check("the start")
	for i := range 20 {
		applyNext(t, m, at(1), addOp(fmt.Sprint(i), 1000, strings.Repeat("x", 30_000)))
	}
	flush(t, m)
	check("a flush")
	snapshot := snapshotBytes(t, m)
	applyNext(t, m, at(2000))
	flush(t, m)
	compact(t, m)
	check("a compaction")
	testutil.OK(t, installSnapshot(m, snapshot))
	check("a snapshot")
}
