package state

import (
	"bytes"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// TestCatchUp checks when the rounds end, and how many transactions they take.
func TestCatchUp(t *testing.T) {
	type round struct{ keys, valueBytes int }
	const large = largeBatchKeys
	pages := round{20, 1 << 20}
	for name, tt := range map[string]struct {
		isDefragmentation bool
		rounds            []round // The last element applies to all further rounds.
		transactions      int
		rest              int
		want              error
	}{
		"nothing":          {rounds: []round{{}}},
		"few small values": {rounds: []round{{100, 100}}, rest: 100},
		"few large values": {rounds: []round{pages, {1, 100}}, transactions: 1, rest: 1},
		"shrinking": {rounds: []round{{3 * large, 0}, {large, 0}, {600, 0}, {100, 0}},
			transactions: 3 + 1 + 3, rest: 100},
		"constant":                   {rounds: []round{{3 * large, 0}}, transactions: 3, rest: 3 * large},
		"growing":                    {rounds: []round{{large, 0}, {2 * large, 0}}, transactions: 1, rest: 2 * large},
		"defragment, medium backlog": {true, []round{{2 * smallBatchKeys, 0}}, 2, 2 * smallBatchKeys, nil},
		"defragment, many keys":      {true, []round{{large, 0}}, maxStuckRounds, 0, ErrBehind},
		"defragment, large values":   {true, []round{pages}, maxStuckRounds, 0, ErrBehind},
		"defragment, late progress":  {true, []round{pages, pages, pages, {}}, 3, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompaction(t, newMachine(t, manualFlush))
			if tt.isDefragmentation {
				c.permit = permitHurry
			}
			before, taken := lastTransaction(t, c.to), 0
			rest, err := c.catchUp(t.Context(), func() (list changeList) {
				r := tt.rounds[min(taken, len(tt.rounds)-1)]
				taken++
				for i := range r.keys {
					list.add(sessionKey(uint64(i), 1), r.valueBytes)
				}
				return list
			})
			if n := lastTransaction(t, c.to) - before; err != tt.want || len(rest) != tt.rest || n != tt.transactions {
				t.Errorf("%v, %d keys remain, %d transactions", err, len(rest), n)
			}
		})
	}
}

// storePage stores and flushes a value of size bytes under one of 32 keys.
func storePage(t *testing.T, m *Machine, number, size int) {
	t.Helper()
	page := partOf(wire.DoStore, fmt.Sprint("page", number%32), make([]byte, size), time.Hour)
	applyNext(t, m, withOutOfLine, changeOf(page))
	flush(t, m)
}

func TestBacklogCountsBytes(t *testing.T) {
	m := newMachine(t, manualFlush)
	c := newCompaction(t, m)
	storePage(t, m, 0, smallBacklogBytes)
	if backlog, written := c.take().bytes, c.written.Load(); min(backlog, written) < smallBacklogBytes {
		t.Errorf("the backlog has %d bytes, and %d bytes count as written", backlog, written)
	}
}

// TestFlushesDoNotWaitForTheBacklog stores a new value for each value that a compaction copies while flushes can run,
// so its rounds never shrink. The compaction must end, and flushes may wait only for the writes during one batch.
func TestFlushesDoNotWaitForTheBacklog(t *testing.T) {
	testutil.LargeButRaced(t)
	const perBatch, backlog = 8, 3 * 8
	m := newMachine(t, manualFlush)
	c := newCompaction(t, m)
	stored := 0
	for ; stored < backlog; stored++ {
		storePage(t, m, stored, maxRecopyBytes/perBatch)
	}
	blocking, maxBlocking := 0, 0
	stop := boltfile.ObservePrefetch(func(first, last uint64) {
		isValue := int(last-first+1)*pageSize >= maxRecopyBytes/perBatch
		switch {
		case !isValue:
		case isLocked(&c.gate) || isLocked(&m.flushMu):
			blocking++
			maxBlocking = max(maxBlocking, blocking)
		case stored > 10*backlog:
			t.Fatal("the compaction does not end")
		default:
			blocking = 0
			storePage(t, m, stored, maxRecopyBytes/perBatch)
			stored++
		}
	})
	defer stop()
	testutil.OK(t, c.finish(t.Context()))
	defer c.file.Close()
	defer c.from.Close()
	if maxBlocking != perBatch {
		t.Errorf("flushes waited for %d values at once, want %d", maxBlocking, perBatch)
	}
	if m.db != c.to || !maps.Equal(sessionsIn(t, c.to), sessionsIn(t, c.from)) {
		t.Error("the new file is not in use, or has other contents")
	}
}

func isLocked(mu *sync.Mutex) bool {
	if !mu.TryLock() {
		return true
	}
	mu.Unlock()
	return false
}

// TestFlushWaitsAtTheGate checks that a new flush writes nothing while the gate is locked.
func TestFlushWaitsAtTheGate(t *testing.T) {
	testutil.LargeButRaced(t)
	m := newMachine(t, manualFlush)
	c := newCompaction(t, m)
	applyNext(t, m, at(1), addOp("new", 1000, "data"))
	c.gate.Lock()
	flushed := make(chan error, 1)
	go func() { flushed <- m.Flush() }()
	testutil.Eventually(t, "the flush waits or ends", func() bool {
		return len(flushed) > 0 || isAnyGoroutineIn("awaitGate")
	})
	written := len(c.take().keys)
	c.gate.Unlock()
	testutil.OK(t, <-flushed)
	if after := len(c.take().keys); written != 0 || after != 1 {
		t.Errorf("%d items were written while the gate was locked, and %d afterwards", written, after)
	}
}

// isAnyGoroutineIn reports whether the stack of any goroutine includes the named function.
func isAnyGoroutineIn(function string) bool {
	stacks := make([]byte, 1<<20)
	return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte(function))
}
