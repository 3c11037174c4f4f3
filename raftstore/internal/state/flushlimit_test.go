package state

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// testMaxChanges is the limit of the machines that newLimitedMachine returns.
const testMaxChanges = 16

// numberedParts returns an operation that applies do to n records, which have the given value and TTL.
func numberedParts(do wire.Do, prefix string, n int, value []byte, ttl time.Duration) entry.Op {
	var parts []entry.Part
	for i := range n {
		parts = append(parts, partOf(do, fmt.Sprint(prefix, i), value, ttl))
	}
	return changeOf(parts...)
}

func storeSmall(prefix string, n int) entry.Op {
	return numberedParts(wire.DoStore, prefix, n, []byte("value"), time.Hour)
}

// newLimitedMachine returns a machine whose memory allows testMaxChanges, and whose file has more pages than that. The
// records "old 0" to "old 199" are flushed, and expire after a minute. The machine must run in a bubble.
func newLimitedMachine(t *testing.T, pageSize int, o Options) *Machine {
	t.Helper()
	o.MemoryBytes, o.HoldBytes = int64(testMaxChanges*pagesPerChange*pageSize), math.MaxInt-1
	m := newMachineWithPageSize(t, pageSize, o)
	applyNext(t, m, withOutOfLine, numberedParts(wire.DoStore, "old ", 200, make([]byte, pageSize/8), time.Minute))
	flush(t, m)
	return m
}

// stallFlushes holds back m's flushes until resume is called. The flusher may be woken meanwhile.
func stallFlushes(m *Machine) (resume func()) {
	stalled := make(chan struct{})
	m.opts.Flushed = func(time.Duration, int, int) { <-stalled }
	index, term := m.Applied()
	m.Advance(index+1, term)
	m.flusher.flushNow()
	synctest.Wait()
	return func() {
		close(stalled)
		synctest.Wait()
	}
}

// wouldWait reports whether the next log entry would wait for a flush.
func wouldWait(m *Machine) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.mustFlush(encode(withOutOfLine))
}

// TestWhichChangesMakeApplyWait applies changes while the disk is stalled, with small and with large pages.
func TestWhichChangesMakeApplyWait(t *testing.T) {
	const many = testMaxChanges + 1
	apply := func(ops ...entry.Op) func(*testing.T, *Machine) {
		return func(t *testing.T, m *Machine) {
			for i := range ops {
				ops[i].Identity = identity()
			}
			if got := applyNext(t, m, withOutOfLine, ops...); slices.Max(got) != wire.OK {
				t.Fatalf("got %v", got)
			}
		}
	}
	clear := func() entry.Op { return changeOf(partOf(wire.DoEmpty, "", nil, 0)) }
	for _, size := range []int{1 << 10, 16 << 10} {
		for name, c := range map[string]struct {
			change func(*testing.T, *Machine)
			waits  bool
		}{
			"as many inserts as allowed": {apply(storeSmall("new ", testMaxChanges)), false},
			"more inserts":               {apply(storeSmall("new ", many)), true},
			"deletions":                  {apply(numberedParts(wire.DoErase, "old ", many, nil, 0)), true},
			"rewrites of flushed keys":   {apply(storeSmall("old ", testMaxChanges/2+1)), true},
			"rewrites of unflushed keys": {apply(storeSmall("new ", 9), storeSmall("new ", 9)), false},
			"inserts that are cleared":   {apply(storeSmall("new ", many), clear()), false},
			"expiry": {func(t *testing.T, m *Machine) {
				applyNext(t, m, entry.Header{Stamp: uint64(time.Hour.Milliseconds())})
			}, false},
		} {
			synctest.Test(t, func(t *testing.T) {
				m := newLimitedMachine(t, size, manualFlush)
				defer stallFlushes(m)()
				c.change(t, m)
				if got := wouldWait(m); got != c.waits {
					t.Errorf("pages of %d bytes: after %s, Apply waits: %t", size, name, got)
				}
			})
		}
	}
}

// TestLoginsOutlastAStalledDisk checks that a node with 2 GiB holds nearly as many logins of 1 kB as HoldBytes allows.
func TestLoginsOutlastAStalledDisk(t *testing.T) {
	m := &Machine{opts: Options{MemoryBytes: 2 << 30 / 10 * 9}.withDefaults()}
	m.stats.pageSize, m.stats.usage.Used = 4<<10, 10<<30
	const changesPerRewrite = 2
	if got, byBytes := m.maxChanges()/changesPerRewrite, m.opts.HoldBytes/1000; got < byBytes/8*7 {
		t.Errorf("Apply waits after %d rewrites, and HoldBytes allows %d", got, byBytes)
	}
}

func TestSmallFileHasNoLimitOfChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := manualFlush
		o.MemoryBytes, o.HoldBytes = int64(testMaxChanges*pagesPerChange*pageSize), math.MaxInt-1
		m := newMachine(t, o)
		defer stallFlushes(m)()
		applyNext(t, m, withOutOfLine, storeSmall("new ", 10*testMaxChanges))
		if wouldWait(m) {
			t.Error("Apply waits")
		}
	})
}

// TestApplyContinuesDuringTheFlush checks that Apply waits only until a flush has taken the changes.
func TestApplyContinuesDuringTheFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLimitedMachine(t, pageSize, manualFlush)
		stalled := make(chan struct{})
		defer close(stalled)
		m.opts.Flushed = func(time.Duration, int, int) { <-stalled }
		m.mu.Lock()
		m.backlog.dirty.count, m.backlog.dirty.any = testMaxChanges+1, true
		m.mu.Unlock()
		applyNext(t, m, withOutOfLine) // A wait for the end of the flush would be a deadlock.
	})
}

func TestManyChangesCauseAnEarlyFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLimitedMachine(t, pageSize, manualFlush)
		for _, n := range []int{testMaxChanges / 2, 1} {
			applyNext(t, m, withOutOfLine, storeSmall(fmt.Sprint(n, " new "), n))
			synctest.Wait()
			applied, _ := m.Applied()
			if flushed, _ := m.Flushed(); (flushed == applied) != (n == 1) {
				t.Errorf("after %d more changes, entry %d of %d is flushed", n, flushed, applied)
			}
		}
	})
}

// TestPostponedDeletionsAreLimited removes many items with one entry. No flush may delete them all.
func TestPostponedDeletionsAreLimited(t *testing.T) {
	const step = testMaxChanges / 2
	for name, c := range map[string]struct {
		removal entry.Op
		want    int // want is the number of deletions per flush.
	}{
		"sweep":   {changeOf(partOf(wire.DoEmpty, "", nil, 0)), step},
		"garbage": {numberedParts(wire.DoErase, "old ", 200, nil, 0), step + testMaxChanges},
	} {
		synctest.Test(t, func(t *testing.T) {
			var deletions []int
			o := manualFlush
			o.Flushed = func(_ time.Duration, _, deletes int) { deletions = append(deletions, deletes) }
			m := newLimitedMachine(t, pageSize, o)
			deletions = nil
			c.removal.Identity = identity()
			applyNext(t, m, withOutOfLine, c.removal)
			m.flusher.flushNow()
			synctest.Sleep(time.Minute)
			if len(deletions) < 2 || deletions[0] != c.want || deletions[1] != c.want || inFile(t, m) > 0 {
				t.Errorf("%s: the flushes delete %v items, and leave %d", name, deletions, inFile(t, m))
			}
		})
	}
}

func TestSweepDoesNotMakeApplyWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLimitedMachine(t, pageSize, manualFlush)
		applyNext(t, m, withOutOfLine, changeOf(partOf(wire.DoEmpty, "", nil, 0)))
		for range 4 {
			m.sweep()
		}
		if queued := len(m.backlog.dirty.deletes); queued <= testMaxChanges || wouldWait(m) {
			t.Errorf("with %d deletions of the sweep, Apply waits: %t", queued, wouldWait(m))
		}
	})
}

// TestRestoreIsPacedByItsItems checks that a restore of tiny items waits before the clients have to.
func TestRestoreIsPacedByItsItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newLimitedMachine(t, pageSize, manualFlush)
		stalled := make(chan struct{})
		m.opts.Flushed = func(time.Duration, int, int) { <-stalled }
		applyNext(t, m, withOutOfLine, storeSmall("new ", testMaxChanges/2+1))
		synctest.Wait()
		paced := make(chan struct{})
		go func() {
			defer close(paced)
			m.AwaitFlusher(t.Context())
		}()
		synctest.Wait()
		select {
		case <-paced:
			t.Error("the restore continues while its items are being flushed")
		default:
		}
		close(stalled)
		<-paced
	})
}
