package state

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// TestFileSize measures the capacity guide's figure: the size of the state file's pages in use, relative to the data.
// It uses pages of 4 KiB, and the sizes of values that fill them best and worst. Run it with -v to see the results.
func TestFileSize(t *testing.T) {
	testutil.Large(t)
	const keyBytes, keys, rounds = 40, 1000, 30
	const maxRatio, maxRatioOfTiny = 2.1, 2.5
	for _, size := range []int{60, 300, 1000, 1400, 1900, 1975, 2000, 2100, 3000, 4050, 4200, 6000, 8300, 20_000} {
		m, random, h := newMachineWithPageSize(t, 4<<10, manualFlush), rand.New(rand.NewPCG(1, 2)), withOutOfLine
		m.db.NoSync = true
		m.LimitGarbage(0)
		for range rounds {
			var ops []entry.Op
			for range keys / 10 {
				key := fmt.Sprintf("%0*d", keyBytes, random.IntN(keys))
				ttl := time.Hour + time.Duration(random.IntN(1200))*time.Second
				ops = append(ops, changeOf(partOf(wire.DoStore, key, make([]byte, size), ttl)))
			}
			h.Stamp += 100
			applyNext(t, m, h, ops...)
			flush(t, m)
		}
		rewritten := float64(m.UsedFileBytes()) / float64(m.Bytes())
		compact(t, m)
		compacted := float64(m.UsedFileBytes()) / float64(m.Bytes())
		t.Logf("values of %5d bytes: %.2f after random rewrites, %.2f after a compaction", size, rewritten, compacted)
		limit := maxRatio
		if size < 100 {
			limit = maxRatioOfTiny
		}
		if rewritten > limit || compacted > maxRatio {
			t.Errorf("values of %d bytes exceed the guide's figure", size)
		}
		testutil.OK(t, m.Close())
	}
}

// TestCompactedFileBytes checks the estimate for a file that is still in the older layout.
func TestCompactedFileBytes(t *testing.T) {
	for _, size := range []int{1, 4200} {
		m := newMachineWithPageSize(t, 4<<10, manualFlush)
		var ops []entry.Op
		for i := range 500 {
			ops = append(ops, setStringOp(fmt.Sprint(i), strings.Repeat("x", size)))
		}
		applyNext(t, m, allInline, ops...)
		flush(t, m)
		estimate := m.CompactedFileBytes()
		applyNext(t, m, withOutOfLine)
		compact(t, m)
		if got := m.UsedFileBytes(); got > estimate {
			t.Errorf("values of %d bytes: the compacted file has %d bytes, the estimate was %d", size, got, estimate)
		}
		testutil.OK(t, m.Close())
	}
}
