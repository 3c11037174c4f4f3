package state

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/eviction"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

var newestHeader = entry.Header{Stamp: 1, Version: level.Newest}

// variedKey returns the key number n. Such keys are stored inline, with a tail, and as long IDs.
func variedKey(n int) string { return strings.Repeat("k", n%3*tailID) + fmt.Sprint(n) }

// changeKeys applies the parts that change returns for each of the keys with the given numbers.
func changeKeys(t *testing.T, m *Machine, numbers []int, change func(n int) []entry.Part) {
	t.Helper()
	for some := range slices.Chunk(numbers, 100) {
		var parts []entry.Part
		for _, n := range some {
			parts = append(parts, change(n)...)
		}
		wantStatus(t, m, newestHeader, changeOf(parts...), wire.OK)
	}
}

func storeString(n int) []entry.Part {
	return []entry.Part{partOf(wire.DoStore, variedKey(n), fmt.Append(nil, n), time.Duration(1+n)*time.Second)}
}

func storeTree(n int) []entry.Part {
	return treeParts(variedKey(n), uint32(1+n), fmt.Append(nil, n), 0)
}

func touchKey(n int) []entry.Part {
	return []entry.Part{partOf(wire.DoTouch, variedKey(n), nil, 100*time.Hour)}
}

func eraseKey(n int) []entry.Part { return []entry.Part{partOf(wire.DoErase, variedKey(n), nil, 0)} }

// scanAll returns the sorted keys that a SCAN of database 0 finds in small steps.
func scanAll(t *testing.T, m *Machine) (keys []string) {
	for cursor := uint64(0); ; {
		found, next, err := m.Scan(Records, cursor, 50, nil, 0)
		testutil.OK(t, err)
		for _, f := range found {
			keys = append(keys, f.Key)
		}
		if next == 0 {
			slices.Sort(keys)
			return keys
		}
		cursor = next
	}
}

// TestShrinkingChangesNothing moves flushed, unflushed and touched records, and pages. The machine must then have the
// same state, also in its file, and must be able to delete every item.
func TestShrinkingChangesNothing(t *testing.T) {
	for name, store := range map[string]func(int) []entry.Part{"strings": storeString, "trees": storeTree} {
		t.Run(name, func(t *testing.T) {
			m, random := newMachine(t, manualFlush), rand.New(rand.NewPCG(1, 0))
			numbers := random.Perm(4 * chunkSize)
			changeKeys(t, m, numbers, store)
			flush(t, m)
			shuffled := slices.Clone(numbers)
			random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			kept := shuffled[:900]
			changeKeys(t, m, kept[:150], touchKey)
			m.cache.clear() // A touched record has an origin only if its value is not cached.
			changeKeys(t, m, kept[150:300], touchKey)
			changeKeys(t, m, kept[300:600], storeString)
			changeKeys(t, m, shuffled[len(kept):], eraseKey)
			want, wantKeys := slotlessDump(t, m), scanAll(t, m)

			m.shrinkIndexes()
			for at, s := range m.c.spaces.all {
				if chunks := len(s.index.chunks); chunks > 1 {
					t.Errorf("namespace %d keeps %d chunks for %d items", at, chunks, s.index.len())
				}
			}
			m.cache.clear() // The reads must use the origins.
			if slotlessDump(t, m) != want || !slices.Equal(scanAll(t, m), wantKeys) {
				t.Fatal("shrinking has changed the state")
			}
			if slotlessDump(t, viaSnapshot(t, m)) != want {
				t.Fatal("the state file differs after shrinking")
			}
			if s := m.c.spaces[Records]; len(s.unflushed)+len(s.origins) != 0 {
				t.Errorf("%d values and %d origins outlast a flush", len(s.unflushed), len(s.origins))
			}

			changeKeys(t, m, shuffled[len(kept):], store) // This takes all remaining free slots.
			changeKeys(t, m, numbers, eraseKey)
			sizes := *m.c.spaces[Records].index.uses.Records()
			if m.Bytes() != 0 || len(scanAll(t, m)) != 0 || sizes != (eviction.Sizes{}) {
				t.Error("items are left after all have been deleted")
			}
		})
	}
}

// slotlessDump returns the items of m with their values.
func slotlessDump(t *testing.T, m *Machine) string {
	var lines []string
	for at, s := range m.c.spaces.all {
		for i, r := range s.index.order {
			x, id := s.index.at(r), s.index.appendID(nil, r)
			data, _, err := m.Get(at, id, 0)
			testutil.OK(t, err)
			if int(x.pos) != i {
				t.Fatalf("the item at position %d of the heap has the position %d", i, x.pos)
			}
			lines = append(lines, fmt.Sprintf("%d %q %d %d %q", at, id, x.expiry, x.seq, data.Bytes))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestFlusherReleasesAnEmptiedIndex checks that no part of an index keeps the size that it once had.
func TestFlusherReleasesAnEmptiedIndex(t *testing.T) {
	testutil.SerialBubble(t, testFlusherReleasesAnEmptiedIndex)
}

func testFlusherReleasesAnEmptiedIndex(t *testing.T) {
	m := newMachine(t, Options{FlushInterval: time.Millisecond})
	numbers := rand.New(rand.NewPCG(1, 0)).Perm(10 * chunkSize)
	changeKeys(t, m, numbers, storeString)
	changeKeys(t, m, numbers[:len(numbers)-1], eraseKey)
	x := m.c.spaces[Records].index
	testutil.Eventually(t, "the index shrinks", func() bool {
		m.mu.RLock()
		defer m.mu.RUnlock()
		return len(x.chunks) == 1
	})
	m.mu.RLock()
	defer m.mu.RUnlock()
	for name, size := range map[string]int{
		"tails":        len(x.tails) * chunkSize,
		"long IDs":     len(x.long) * chunkSize,
		"scan links":   len(x.scans.links) * chunkSize,
		"heap":         cap(x.order) / 2,
		"buckets":      len(x.table[0].buckets) * chunkSize / minSparseBuckets,
		"scan buckets": len(x.scans.tables[0].buckets) * chunkSize / minSparseBuckets,
	} {
		if size > chunkSize {
			t.Errorf("%s: got room for %d items, want at most %d", name, size, chunkSize)
		}
	}
}

// TestClearAfterShrinking empties a database whose queued writes refer to slots that no longer exist.
func TestClearAfterShrinking(t *testing.T) {
	m := newMachine(t, manualFlush)
	numbers := rand.New(rand.NewPCG(1, 0)).Perm(3 * chunkSize)
	changeKeys(t, m, numbers, storeString)
	changeKeys(t, m, numbers[:len(numbers)-10], eraseKey)
	m.shrinkIndexes()
	applyNext(t, m, newestHeader, clearOp(entry.ClearRecords))
	if b := m.backlog; b.bytes != 0 || b.dirty.count != 0 {
		t.Errorf("%d bytes in %d changes wait for a flush, want none", b.bytes, b.dirty.count)
	}
}

// TestListWhileShrinking checks that List misses no item although the index shrinks between its steps.
func TestListWhileShrinking(t *testing.T) {
	m := newMachine(t, manualFlush)
	numbers := rand.New(rand.NewPCG(1, 0)).Perm(4 * chunkSize)
	changeKeys(t, m, numbers, storeString)
	changeKeys(t, m, numbers[:3*chunkSize], eraseKey)
	x := m.c.spaces[Records].index
	x.walkers.Add(1)
	m.shrinkIndexes()
	if len(x.chunks) != 4 {
		t.Fatal("items have moved during a walk")
	}
	x.walkers.Add(-1)

	done := make(chan struct{})
	go func() {
		defer close(done)
		m.shrinkIndexes()
	}()
	ids, err := m.List(Records, nil, 0, len(numbers))
	<-done
	testutil.OK(t, err)
	distinct := map[string]bool{}
	for _, id := range ids {
		distinct[string(id)] = true
	}
	if len(ids) != chunkSize || len(distinct) != chunkSize || x.walkers.Load() != 0 {
		t.Errorf("got %d keys, %d distinct, and %d walkers, want %d keys", len(ids), len(distinct), x.walkers.Load(),
			chunkSize)
	}
}
