package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// Lost files
//
// An open file stays usable after it has been deleted, moved or hidden by a mount, but the next start does not find it.
//
//  1. A file is lost if its path leads nowhere, or to a different file than the node has open.
//  2. A node with lost files keeps running, because its open files may be the only copy of the data.
//  3. The report ends if the files return.
//
// Test of 1 to 3: TestLostFileIsReportedUntilItReturns.

// A fileWatch holds the files that a restart needs. It is safe for concurrent use.
type fileWatch struct {
	mu    sync.Mutex // mu guards files. It is held during disk I/O.
	files []watchedFile
	lost  atomic.Pointer[error] // lost is the result of the last check, or nil if no file was lost.
}

// A watchedFile is a file in the data directory. It is watched from the first time that it exists.
type watchedFile struct {
	name string
	// handle returns a value that changes when the node itself replaces the file. It is nil if the node does not keep
	// the file open, in which case any file at the path will do.
	handle func() any

	seen       fs.FileInfo // seen is the file that was last found in order.
	seenHandle any         // seenHandle is the result of handle at that time.
}

// isLost reports whether f is no longer in the directory dir.
func (f *watchedFile) isLost(dir string) bool {
	handle := f.currentHandle()
	info, err := os.Stat(filepath.Join(dir, f.name))
	switch {
	case handle != f.currentHandle():
		return false // The node has just replaced the file. The next check sees the new file.
	case err != nil:
		isGone := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
		// A mount can also put a directory there that the node's user may not enter.
		return f.seen != nil && (isGone || errors.Is(err, fs.ErrPermission))
	case handle != nil && handle == f.seenHandle:
		return !os.SameFile(info, f.seen)
	}
	f.seen, f.seenHandle = info, handle
	return false
}

func (f *watchedFile) currentHandle() any {
	if f.handle == nil {
		return nil
	}
	return f.handle()
}

// watchFiles notes which files the replica has opened.
func (r *Replica) watchFiles() {
	r.watched.files = []watchedFile{
		{name: datadir.StateFile, handle: r.State.FileHandle},
		{name: raftlog.MainFile(r.settings.RaftLog), handle: r.Log.FileHandle},
		{name: datadir.IdentityFile},
		{name: datadir.SnapshotDir},
		{name: filepath.Join(datadir.SnapshotDir, snapstore.MetaFile)},
	}
	_ = r.FindLostFiles() // The first check only records the files.
}

// LostFiles returns the latest result of FindLostFiles. It does not block.
func (r *Replica) LostFiles() error {
	if err := r.watched.lost.Load(); err != nil {
		return *err
	}
	return nil
}

// FindLostFiles examines the data directory, and returns an error that names the lost files, if there are any. It logs
// when files are first lost, and when they have all returned.
func (r *Replica) FindLostFiles() error {
	w := &r.watched
	w.mu.Lock()
	defer w.mu.Unlock()
	var names []string
	for i := range w.files {
		if w.files[i].isLost(r.settings.Dir) {
			names = append(names, w.files[i].name)
		}
	}
	if len(names) == 0 {
		if w.lost.Swap(nil) != nil {
			r.logger.Info("the data files are back in place", "data", r.settings.Dir)
		}
		return nil
	}
	err := fmt.Errorf("%s from %s (%s): they were deleted, replaced or hidden by a mount while in use",
		diskfault.FilesLost, r.settings.Dir, strings.Join(names, ", "))
	if w.lost.Swap(&err) == nil {
		r.logger.Error("this node could not restart with its data: do not stop it yet; take a backup now, and run "+
			"dc_admin check, which says what to do", "error", err)
	}
	return err
}
