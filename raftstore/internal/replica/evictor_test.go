package replica

import (
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// TestEvictorPausesAfterAFutileEntry counts the entries that the batcher's calls commit during a lasting shortage.
func TestEvictorPausesAfterAFutileEntry(t *testing.T) {
	const calls = 10
	for name, c := range map[string]struct {
		victims func(committed int) []byte
		limit   func(committed int) uint64
		want    int
	}{
		"same victims":  {func(int) []byte { return []byte{1} }, func(int) uint64 { return 9 }, 1},
		"other victims": {func(n int) []byte { return []byte{byte(n)} }, func(int) uint64 { return 9 }, calls},
		"other limit":   {func(int) []byte { return []byte{1} }, func(n int) uint64 { return uint64(n) }, calls},
		"TLS sessions":  {func(int) []byte { return nil }, func(int) uint64 { return 9 }, calls},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			var e evictor
			committed := 0
			plan := func() (state.Shortage, bool) {
				ops := []entry.Op{{Kind: entry.Evict}, {Kind: entry.Evict, Data: c.victims(committed)}}
				limits := entry.Header{Capacity: c.limit(committed)}
				return state.Shortage{Limits: limits, Ops: ops, Suffices: true}, true
			}
			evict := func(entry.Header, []entry.Op) error {
				committed++
				return nil
			}
			for round := 1; round <= 2; round++ {
				for range calls {
					if !e.relieve(plan, 0, evict) {
						break
					}
				}
				if committed != round*c.want || e.isExhausted {
					t.Fatalf("got %d entries after round %d, want %d; exhausted: %t", committed, round, round*c.want,
						e.isExhausted)
				}
				synctest.Sleep(exhaustedPause)
			}
		})
	}
}
