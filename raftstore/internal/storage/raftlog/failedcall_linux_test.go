package raftlog

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// openWithEntries opens a log in dir, and stores the entries 1 to 10. failures counts the calls of Options.Fail.
func openWithEntries(t *testing.T, dir string, kind Kind) (l *Log, failures *int) {
	t.Helper()
	failures = new(int)
	l, err := Open(Options{Dir: dir, Kind: kind, Fail: func(error) { *failures++ }})
	testutil.OK(t, err)
	t.Cleanup(func() { l.Close() })
	testutil.OK(t, l.StoreLogs(entries(1, 10)))
	return l, failures
}

// callsOf runs f, and returns its calls on files.
func callsOf(t *testing.T, f func() error) (calls []testutil.FileCall) {
	t.Helper()
	var err error
	record := func(call testutil.FileCall) unix.Errno {
		calls = append(calls, call)
		return 0
	}
	testutil.Intercept(t, record, func() { err = f() })
	testutil.OK(t, err)
	return calls
}

// TestWriteAfterFailedTrim fails the fsync of a trim's meta page. The next write reuses the pages that the trim has
// freed, so it must first bring that meta page to the disk.
func TestWriteAfterFailedTrim(t *testing.T) {
	for kind, file := range map[Kind]string{Bolt: "raft.db", WAL: "wal-meta.db"} {
		l, failures := openWithEntries(t, t.TempDir(), kind)
		var err error
		testutil.FailCall(t, testutil.FileCall{Name: "fdatasync", File: file}, 2, unix.ENOSPC, func() {
			err = l.disk.DeleteRange(1, 5)
		})
		if !errors.Is(err, unix.ENOSPC) || *failures > 0 {
			t.Fatalf("%s: the trim has returned %v, and has stopped the node %d times", kind, err, *failures)
		}

		resync := []testutil.FileCall{{Name: "pwrite", File: file}, {Name: "fsync", File: file}}
		for _, wantsResync := range []bool{true, false} {
			calls := callsOf(t, func() error { return l.disk.Set([]byte("CurrentTerm"), make([]byte, 8)) })
			calls = slices.DeleteFunc(calls, func(c testutil.FileCall) bool { return c.Name == "pread" })
			if slices.Equal(calls[:2], resync) != wantsResync {
				t.Errorf("%s: the write has made the calls %v; want a resync first: %t", kind, calls, wantsResync)
			}
		}
	}
}

// TestPurgeWithFailedDirectorySync checks that the log accepts no entries while a crash could bring back its old file.
func TestPurgeWithFailedDirectorySync(t *testing.T) {
	dir := t.TempDir()
	l, failures := openWithEntries(t, dir, Bolt)
	var err error
	testutil.FailCall(t, testutil.FileCall{Name: "fsync", File: filepath.Base(dir)}, 1, unix.EIO, func() {
		_, err = l.PurgeDeleted()
	})
	if !errors.Is(err, ErrDisk) || *failures != 1 {
		t.Errorf("the purge has returned %v, and has stopped the node %d times", err, *failures)
	}
	if err := l.disk.StoreLogs(entries(11, 11)); err == nil {
		t.Error("the log has accepted an entry")
	}
}

// TestPurgeFailsIfLogCannotBeMeasured checks that a failed read does not make a log of any size count as empty.
func TestPurgeFailsIfLogCannotBeMeasured(t *testing.T) {
	l, failures := openWithEntries(t, t.TempDir(), Bolt)
	var err error
	testutil.FailCall(t, testutil.FileCall{Name: "pread", File: "raft.db"}, 1, unix.EIO, func() {
		_, err = l.PurgeDeleted()
	})
	if err == nil || *failures > 0 {
		t.Errorf("the purge has returned %v, and has stopped the node %d times", err, *failures)
	}
}

// TestOpenSyncsSegmentNames checks that a start fsyncs the names of the segments of an earlier process.
func TestOpenSyncsSegmentNames(t *testing.T) {
	dir := t.TempDir()
	l, _ := openWithEntries(t, dir, WAL)
	testutil.OK(t, l.Close())
	calls := callsOf(t, func() (err error) {
		l, err = Open(Options{Dir: dir, Kind: WAL})
		return err
	})
	defer l.Close()
	if !slices.Contains(calls, testutil.FileCall{Name: "fsync", File: WAL.File()}) {
		t.Errorf("the directory was not fsynced; the calls were %v", calls)
	}
}
