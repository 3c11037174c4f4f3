package walfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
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
