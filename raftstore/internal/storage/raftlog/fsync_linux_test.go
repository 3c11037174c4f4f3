package raftlog

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestAcknowledgedAfterAFailedSync fails the fsync of some entries, then reopens the log, which finds them in the page
// cache. It checks that those entries survive a reboot, because the node may have acknowledged them since.
func TestAcknowledgedAfterAFailedSync(t *testing.T) {
	for _, kind := range Kinds {
		t.Run(kind.String(), func(t *testing.T) {
			disk := testutil.NewFaultyDisk(t)
			open := func() *Log {
				l, err := Open(Options{Dir: disk.Dir, Kind: kind, Self: "n1/00000001"})
				testutil.OK(t, err)
				return l
			}
			l := open()
			testutil.OK(t, l.StoreLogs(entries(1, 5)))
			testutil.OK(t, l.Close())
			l = open()
			files, err := filepath.Glob(filepath.Join(disk.Dir, kind.File(), "*.wal"))
			testutil.OK(t, err)
			if kind == Bolt {
				files = []string{filepath.Join(disk.Dir, kind.File())}
			}
			// Make the disk drop writes to the first 8 KiB. In a bbolt file, these are the meta pages, which are
			// written last.
			disk.Lose(files[0], 0, 8<<10)
			if err := l.StoreLogs(entries(6, 7)); !errors.Is(err, ErrDisk) {
				t.Fatalf("StoreLogs on a failing disk = %v, want ErrDisk", err)
			}
			_ = l.Close()
			disk.Mend()
			l = open()
			last, err := l.LastIndex()
			testutil.OK(t, err)
			testutil.OK(t, l.Close())
			disk.Restart()
			l = open()
			defer l.Close()
			checkEntries(t, l, 1, last)
			if last != 7 {
				t.Errorf("ineffective test: last index after reopening is %d, want 7", last)
			}
		})
	}
}
