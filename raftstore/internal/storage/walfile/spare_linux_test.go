package walfile

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSpareSegmentOnFullDisk checks that the log stays writable on a completely full disk as long as old entries are
// deleted, including after a restart.
func TestSpareSegmentOnFullDisk(t *testing.T) {
	disk := testutil.SmallDisk(t, 1<<20)
	dir := filepath.Join(disk, "wal")
	l := open(t, dir)
	store(t, l, 1, 10)
	if room, err := l.Preallocate(testSegmentSize / 4); room != testSegmentSize || err != nil {
		t.Fatalf("Preallocate failed or reserved an unexpected %d bytes", room)
	}
	free := testutil.FillDisk(t, disk, 0)
	last := uint64(10)
	for range 3 {
		for range 10 {
			store(t, l, last+1, last+5)
			testutil.OK(t, l.DeleteRange(1, last))
			last += 5
		}
		testutil.OK(t, l.Close())
		l = open(t, dir)
		checkEntries(t, l, last-4, last)
	}
	free()
	store(t, l, last+1, last+100)
	checkEntries(t, l, last-4, last+100)
	testutil.OK(t, l.Close())
}

func TestLittleIsNotWorthASpareFile(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	if room, err := l.Preallocate(testSegmentSize/4 - 1); room != 0 || err != nil {
		t.Errorf("Preallocate failed or reserved an unexpected %d bytes", room)
	}
	if _, err := os.Stat(filepath.Join(dir, spareName)); err == nil {
		t.Error("a spare segment was created, want none")
	}
	testutil.OK(t, l.Close())
}

// TestTruncationOnFullDisk checks that the newest entries can be replaced repeatedly on a completely full disk, as a
// new leader requires, although raft-wal starts a new segment each time.
func TestTruncationOnFullDisk(t *testing.T) {
	const size = 256 << 10
	for name, reserve := range map[string]int64{"no spare": 0, "spare": size} {
		t.Run(name, func(t *testing.T) {
			disk := testutil.SmallDisk(t, 2<<20)
			reopen := func() *Log {
				l, err := Open(filepath.Join(disk, "wal"), Options{segment: size})
				testutil.OK(t, err)
				return l
			}
			fillers := 0
			fill := func() { // Another program takes all the space that the log gives up.
				testutil.FillDisk(t, disk, 0)
				fillers++
				testutil.OK(t, os.Rename(filepath.Join(disk, "filler"), filepath.Join(disk, strconv.Itoa(fillers))))
			}
			l := reopen()
			last := uint64(20)
			store(t, l, 1, last)
			_, err := l.Preallocate(reserve)
			testutil.OK(t, err)
			fill()
			// Each new segment gets 20 entries, so the larger counts delete whole segments.
			for i, count := range []uint64{1, 3, 20, 25, 1, 1} {
				testutil.OK(t, l.DeleteRange(last-count+1, last))
				fill()
				last -= count
				store(t, l, last+1, last+20)
				last += 20
				if i >= 3 {
					closeLog(t, l)
					l = reopen()
				}
				checkEntries(t, l, 1, last)
			}
			closeLog(t, l)
		})
	}
}

// TestShrunkSegmentIsNotRecycled checks that a segment that has given up its unused space never becomes the spare.
// Open would take a last segment of that size for a truncated file.
func TestShrunkSegmentIsNotRecycled(t *testing.T) {
	disk := testutil.SmallDisk(t, 1<<20)
	dir := filepath.Join(disk, "wal")
	l := open(t, dir)
	store(t, l, 1, 3)
	_, err := l.Preallocate(testSegmentSize)
	testutil.OK(t, err)
	testutil.FillDisk(t, disk, 0)
	for last := uint64(3); last < 6; last++ {
		testutil.OK(t, l.DeleteRange(last, last))
		store(t, l, last, last+1)
		if last == 4 { // The spare has been used, and the first segment has been shrunk.
			testutil.OK(t, l.DeleteRange(1, 2))
		}
	}
	closeLog(t, l)
	l = open(t, dir)
	checkEntries(t, l, 3, 6)
	closeLog(t, l)
}
