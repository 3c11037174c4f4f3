package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// freelistOffset returns where the stored freelist begins in m's state file, or 0 if there is none.
func freelistOffset(t *testing.T, m *Machine) int64 {
	const offsetInMeta = 48
	page := binary.NativeEndian.Uint64(snapshotBytes(t, m)[offsetInMeta:])
	if page == math.MaxUint64 {
		return 0
	}
	return int64(page) * int64(os.Getpagesize())
}

// storeRecords stores n records of the given size at the log time stamp. They expire in random order, within an hour.
func storeRecords(t *testing.T, m *Machine, stamp uint64, n, size int) {
	for i := range n {
		ttl := 50*time.Minute + time.Duration(i*7919%n)*time.Millisecond
		op := changeOf(partOf(wire.DoStore, fmt.Sprint("key", i), make([]byte, size), ttl))
		applyNext(t, m, entry.Header{Stamp: stamp, Version: level.Newest}, op)
	}
}

const twoHours = uint64(2 * time.Hour / time.Millisecond)

func TestFreelistFollowsPagesInUse(t *testing.T) {
	defer boltfile.AssumeCache(256 << 10)()
	m, stamp := newMachine(t, manualFlush), uint64(1000)
	expect := func(when string, want bool) {
		t.Helper()
		for range 2 { // A flush decides by the result of the previous flush.
			storeRecords(t, m, stamp, 1, 1)
			flush(t, m)
		}
		if got := freelistOffset(t, m) != 0; got != want {
			t.Errorf("%s: a freelist is stored: %t", when, got)
		}
	}
	expect("in a small file", false)
	storeRecords(t, m, stamp, 500, 1000)
	expect("in a large file", true)
	m.LimitGarbage(0)
	expect("on a nearly full disk", false)
	m.LimitGarbage(math.MaxInt64)
	compact(t, m)
	if freelistOffset(t, m) == 0 {
		t.Error("a compaction has stored no freelist")
	}
	m = reopen(t, m)
	expect("after a restart", true)
	stamp += twoHours
	expect("in a large file that is mostly free", false)
}

// TestFreelistGrowthIsLimited keeps a reader open, so that every list must extend the file.
func TestFreelistGrowthIsLimited(t *testing.T) {
	testutil.Large(t)
	defer boltfile.AssumeCache(1)()
	m := newMachine(t, manualFlush)
	storeRecords(t, m, 1000, 500, 40_000)
	_, reader, err := m.Stream()
	testutil.OK(t, err)
	defer reader.Close()
	for flushes := 0; !m.db.NoFreelistSync; flushes++ {
		if fileSize(m.db) > 200<<20 {
			t.Fatalf("after %d flushes, the lists still extend the file", flushes)
		}
		storeRecords(t, m, twoHours, 1, 1)
		flush(t, m)
	}
	if m = reopen(t, m); freelistOffset(t, m) == 0 {
		t.Error("Close has stored no freelist")
	}
}

func TestFreelistAllowance(t *testing.T) {
	const mib = 1 << 20
	for freeMiB, wantMiB := range map[int64]int64{100: 1001, 4000: 17} {
		var cost freelistCost
		u := boltfile.Usage{Used: 8000 * mib, Free: freeMiB * mib}
		for !cost.isExcessive(u) {
			cost.note(mib, u, u) // This list fits into the file.
			before := u
			u.Free += mib
			cost.note(mib, before, u)
		}
		if got := u.Free/mib - freeMiB; got != wantMiB {
			t.Errorf("with %d MiB free, the file grew by %d MiB, want %d", freeMiB, got, wantMiB)
		}
		filled := boltfile.Usage{Used: u.Used + u.Free}
		if cost.note(0, u, filled); cost.isExcessive(filled) {
			t.Error("the growth still counts after data have filled the free pages")
		}
	}
}

func TestDamagedFreelist(t *testing.T) {
	defer boltfile.AssumeCache(1)()
	m := newMachine(t, manualFlush)
	storeRecords(t, m, 1000, 10, 1000)
	f, err := os.OpenFile(m.path, os.O_WRONLY, 0)
	testutil.OK(t, err)
	defer f.Close()
	const countOffset = 10
	_, err = f.WriteAt([]byte{0, 0}, freelistOffset(t, m)+countOffset)
	testutil.OK(t, err)

	_, snapshotErr := drainSnapshot(m)
	_, _, startErr := read(m.path)
	for i, err := range []error{snapshotErr, startErr, m.VerifyFile(t.Context(), new(atomic.Uint64))} {
		if !errors.Is(err, boltfile.ErrDamaged) {
			t.Errorf("check %d: got %v, want ErrDamaged", i, err)
		}
	}
	storeRecords(t, m, 1000, 1, 1) // The next flush writes a new list from memory.
	testutil.OK(t, m.VerifyFile(t.Context(), new(atomic.Uint64)))
}

// TestLoadInFileOrder checks that the order of reading affects neither the state, nor its audit, nor the ranks for
// eviction.
func TestLoadInFileOrder(t *testing.T) {
	m := newMachine(t, manualFlush)
	for _, n := range []int{1500, 700, 300} {
		storeRecords(t, m, 1000, n, 1000)
		flush(t, m)
	}
	// load returns the last report of an audit, and the keys by expiry with their ranks.
	load := func() (audit []byte, ranks []string) {
		var reports bytes.Buffer
		testutil.OK(t, m.db.View(func(tx *bbolt.Tx) error { return m.newAuditView(nil).digest(tx, &reports) }))
		c, _, err := read(m.path)
		testutil.OK(t, err)
		x := c.spaces[Records].index
		uses := reflect.ValueOf(&x.uses).Elem().FieldByName("uses")
		for r := x.next(); r != 0; r = x.next() {
			ranks = append(ranks, fmt.Sprint(x.appendID(nil, r), x.at(r).metadata, uses.Index(int(r)).Uint()))
			x.remove(r)
		}
		return reports.Bytes()[reports.Len()-binary.Size(auditTotals{}):], ranks
	}
	wantAudit, wantRanks := load()
	defer boltfile.AssumeCache(1)()
	audit, ranks := load()
	if !bytes.Equal(audit, wantAudit) {
		t.Errorf("the audit gives %x, want %x", audit, wantAudit)
	}
	if len(ranks) != 1500 || !slices.Equal(ranks, wantRanks) {
		t.Errorf("the %d keys or their ranks differ from those in key order", len(ranks))
	}
}

func TestLongFreelistSpacesFlushes(t *testing.T) {
	testutil.Large(t)
	for cache, want := range map[int64]int32{1: 10, math.MaxInt64: 20} {
		synctest.Test(t, func(t *testing.T) {
			defer boltfile.AssumeCache(cache)()
			var flushes atomic.Int32
			m := newMachine(t, Options{Flushed: func(time.Duration, int, int) { flushes.Add(1) }})
			const pagesPerInterval = freelistBytesPerInterval / 8
			storeRecords(t, m, 1000, pagesPerInterval/8, 10*os.Getpagesize())
			flush(t, m)
			writeFor := func(intervals int) {
				for range 3 * intervals {
					storeRecords(t, m, twoHours, 1, 1)
					time.Sleep(m.opts.FlushInterval / 3)
					synctest.Wait()
				}
			}
			writeFor(4) // The large records expire.
			flushes.Store(0)
			writeFor(20)
			if got := flushes.Load(); got != want {
				t.Errorf("with a cache of %d bytes: %d flushes, want %d", cache, got, want)
			}
		})
	}
}
