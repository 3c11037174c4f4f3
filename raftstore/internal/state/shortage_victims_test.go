package state

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// TestShortageNamesOnlyCaches checks invariant 3 of shortage.go. The databases that must be spared are the largest, and
// no goal can be reached.
func TestShortageNamesOnlyCaches(t *testing.T) {
	const unlimited, cache, keptWithLimit, kept = 0, 1, 2, 3
	for name, c := range map[string]struct {
		plan func(*Machine) Shortage
		want [4]int // the number of victims per database
	}{
		"memory": {func(m *Machine) Shortage { return m.ShortageOfMemory(1, false) }, [4]int{cache: 10}},
		"disk":   {func(m *Machine) Shortage { return m.ShortageOfDisk(1) }, [4]int{cache: 10}},
		"memory under a limit of the cluster": {func(m *Machine) Shortage { return m.ShortageOfMemory(1, true) },
			[4]int{unlimited: 30, cache: 10}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSharedMachine(t, 0, 0)
			m.h.Version = level.Newest
			m.change(wire.OK, limitPart(cache, dblimit.Limit{MaxKeys: 1000}))
			m.change(wire.OK, limitPart(keptWithLimit, dblimit.Limit{MaxKeys: 1000, Keep: true}))
			m.change(wire.OK, limitPart(kept, dblimit.Limit{Keep: true}))
			for db, n := range []int{unlimited: 30, cache: 10, keptWithLimit: 40, kept: 50} {
				m.fill(uint8(db), n, 100, time.Hour)
			}
			m.wantItems(0, 30, 10, 40, 50)

			var got [4]int
			for victim := range entry.Refs(c.plan(m.Machine).victims()) {
				got[victim.DB]++
			}
			if got != c.want {
				t.Errorf("the databases give %v victims, want %v", got, c.want)
			}
		})
	}
}
