package walfile

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestWriteWhoseSyncFailed fails the fsync of a write, then reopens the log on a working disk. It checks that the
// entries seen after reopening survive a reboot, since the node may have acknowledged them.
func TestWriteWhoseSyncFailed(t *testing.T) {
	disk := testutil.NewFaultyDisk(t)
	dir := filepath.Join(disk.Dir, "wal")
	l := open(t, dir)
	store(t, l, 1, 5)
	disk.Lose(segments(t, dir)[0], 0, testSegmentSize)
	if err := l.StoreLogs([]*raft.Log{logEntry(6), logEntry(7)}); err == nil {
		t.Fatal("StoreLogs succeeded on a failing disk")
	}
	closeLog(t, l)
	disk.Mend()
	l = open(t, dir)
	last, err := l.LastIndex()
	testutil.OK(t, err)
	closeLog(t, l)
	disk.Restart()
	l = open(t, dir)
	checkEntries(t, l, 1, last)
	store(t, l, last+1, 60)
	closeLog(t, l)
	if last != 7 {
		t.Errorf("ineffective test: last index after reopening is %d, want 7", last)
	}
}
