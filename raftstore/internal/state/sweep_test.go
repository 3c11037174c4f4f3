package state

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// TestApplyWaitsForSweep checks that a machine that runs out of generation numbers applies no entry until the sweep has
// freed the old numbers. Apply must continue even if the sweep finds nothing to delete, and so no flush follows.
func TestApplyWaitsForSweep(t *testing.T) {
	o := manualFlush
	o.HoldBytes = 1 << 20
	m := newMachine(t, o)
	applyNext(t, m, at(1), entry.Op{Kind: entry.ClearSessions, Identity: identity()})
	flush(t, m)
	m.mu.Lock()
	m.c.free = minFreeGenerations - 1
	m.mu.Unlock()
	var err error
	testutil.Returns(t, "Apply", func() { _, err = m.Apply(2, 1, encode(at(2))) })
	testutil.OK(t, err)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.c.hasGarbage {
		t.Error("the entry was applied before the sweep")
	}
}
