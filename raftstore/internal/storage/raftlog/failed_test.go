package raftlog

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// failOnceLog is an in-memory log whose next write or delete after err is set returns err. All other calls succeed.
type failOnceLog struct {
	memoryLog
	err error
}

func (f *failOnceLog) once() error {
	defer func() { f.err = nil }()
	return f.err
}

func (f *failOnceLog) StoreLogs(es []*raft.Log) error {
	return errors.Join(f.once(), f.memoryLog.StoreLogs(es))
}

func (f *failOnceLog) DeleteRange(first, last uint64) error {
	return errors.Join(f.once(), f.memoryLog.DeleteRange(first, last))
}

// TestNothingAfterAFailedWrite checks that a failed write stops the node and that no further write is attempted, since
// the disk contents are then unknown.
func TestNothingAfterAFailedWrite(t *testing.T) {
	f := &failOnceLog{memoryLog: newMemoryLog()}
	failed := 0
	l := openWithFiles(t, f, Options{Fail: func(error) { failed++ }})
	testutil.OK(t, l.StoreLogs(entries(1, 5)))
	f.err = syscall.EIO
	for range 2 {
		if err := l.StoreLogs(entries(6, 7)); !errors.Is(err, syscall.EIO) || !errors.Is(err, ErrDisk) {
			t.Errorf("StoreLogs: %v", err)
		}
	}
	if last, err := f.LastIndex(); last != 7 || err != nil || failed != 1 {
		t.Errorf("last index %d, %v, %d calls to Fail; want 7, nil, 1", last, err, failed)
	}
}

// TestFailedDelete checks that a failure to delete the end of the log stops the node, while a failure to delete the
// front can be retried.
func TestFailedDelete(t *testing.T) {
	f := &failOnceLog{memoryLog: newMemoryLog()}
	failed := 0
	l := openWithFiles(t, f, Options{Fail: func(error) { failed++ }})
	testutil.OK(t, l.StoreLogs(entries(1, 9)))
	f.err = syscall.ENOSPC
	if err := l.DeleteRange(1, 3); !errors.Is(err, syscall.ENOSPC) || failed != 0 {
		t.Errorf("deleting the front: got %v and %d calls to Fail, want ENOSPC and 0", err, failed)
	}
	testutil.OK(t, l.DeleteRange(1, 3))
	f.err = syscall.EIO
	for range 2 {
		if err := l.DeleteRange(8, 9); !errors.Is(err, syscall.EIO) || !errors.Is(err, ErrDisk) || failed != 1 {
			t.Errorf("deleting the end: got %v and %d calls to Fail, want EIO and 1", err, failed)
		}
	}
}

// TestDeletedWhileRead checks that an entry that is deleted and overwritten during a read is reported as not found
// rather than as corrupt.
func TestDeletedWhileRead(t *testing.T) {
	f := &overwritten{memoryLog: newMemoryLog()}
	l := openWithFiles(t, f, Options{Fail: func(err error) { t.Error("unexpected call to Fail:", err) }})
	testutil.OK(t, l.disk.StoreLogs(entries(1, 9)))
	f.over = true
	if err := l.disk.GetLog(3, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("got %v", err)
	}
}

type overwritten struct {
	memoryLog
	over bool
}

func (f *overwritten) GetLog(index uint64, e *raft.Log) error {
	if f.over {
		err := f.DeleteRange(1, 5)
		*e = raft.Log{}
		return err
	}
	return f.memoryLog.GetLog(index, e)
}

// TestUnreadableLog checks that an unreadable disk block stops the node with an error that names the file and offset,
// for both reads and writes. Truncating the memory-mapped file simulates the unreadable block.
func TestUnreadableLog(t *testing.T) {
	testutil.NeedsLinux(t, "the file offset of a faulting address")
	for what, use := range map[string]func(*disk) error{
		"an entry": func(d *disk) error { return d.GetLog(500, new(raft.Log)) },
		"a write":  func(d *disk) error { return d.StoreLogs(entries(1001, 1001)) },
		"a vote":   func(d *disk) error { return d.Set([]byte("key"), []byte("value")) },
	} {
		var failed error
		l, err := Open(Options{Dir: t.TempDir(), Fail: func(err error) { failed = err }})
		testutil.OK(t, err)
		testutil.OK(t, l.StoreLogs(entries(1, 1000)))
		testutil.OK(t, os.Truncate(l.disk.path, 8<<10)) // keep only the two meta pages
		err = use(l.disk)
		var block *boltfile.UnreadableError
		if !errors.As(err, &block) || !errors.Is(err, ErrDisk) || !errors.Is(failed, ErrDisk) || block.At < 8<<10 ||
			!strings.Contains(err.Error(), l.disk.path) {
			t.Errorf("%s: got %v, and Fail received %v; want an UnreadableError wrapped in ErrDisk", what, err, failed)
		}
		_ = l.Close()
	}
}
