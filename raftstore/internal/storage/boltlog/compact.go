package boltlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

const (
	// minFree is the minimum free space, in bytes, that makes a file worth compacting.
	minFree = 1 << 20
	// copyBytes is the maximum size of one transaction during compaction.
	copyBytes = 8 << 20
)

// reclaimable returns size-used, the bytes that compaction would free, if that is more than half of the file and at
// least minFree. Otherwise it returns 0.
func reclaimable(size, used int64) int64 {
	if free := size - used; free > used && free >= minFree {
		return free
	}
	return 0
}

// Used returns the size of the pages in use, in bytes. The file itself ends up to 16 MiB after its last page.
func (l *Log) Used() (int64, error) {
	size, err := boltfile.End(l.path)
	return size - int64(l.Stats().FreeAlloc), err
}

// ErrRenameNotSynced means that the log has been replaced, but a crash may bring back the old file. Entries that are
// appended to the new file would then be lost.
var ErrRenameNotSynced = errors.New("cannot fsync the directory after renaming the rewritten log")

// Rewrite replaces the log at path with a compacted copy that contains no data of deleted entries. If path is a
// symbolic link, Rewrite replaces its target. The log must not be open.
//
// The copy is fsynced before the rename, so a crash leaves one of two equivalent files, and Open removes any leftover
// copy. The log also stays intact after an error, but must not be written after ErrRenameNotSynced.
func Rewrite(path string) error {
	path, err := boltfile.Locate(path)
	if err != nil {
		return err
	}
	if err := replace(path); err != nil {
		return err
	}
	if err := fsutil.SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("%w: %w", ErrRenameNotSynced, err)
	}
	return nil
}

// Free returns how many bytes the next Open will reclaim by compaction. It returns 0 unless more than half of the file
// is free.
func (l *Log) Free() int64 {
	free := int64(l.Stats().FreeAlloc)
	if free < minFree {
		return 0
	}
	// Measure only up to the last page. Preallocated space does not count, because it would be allocated again.
	size, err := boltfile.End(l.path)
	if err != nil {
		return 0
	}
	return reclaimable(size, size-free)
}

// compact rewrites the log at path. If the copy cannot be made, compact logs a warning, keeps the original and returns
// nil. Its only error is ErrRenameNotSynced.
func compact(path string, log hclog.Logger) error {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	switch err := Rewrite(path); {
	case errors.Is(err, ErrRenameNotSynced):
		return err
	case err != nil:
		log.Warn("cannot compact the raft log file, which is more than half free", "error", err)
	default:
		log.Info("compacted the raft log file, which was more than half free")
	}
	return nil
}

func replace(path string) error {
	from, err := boltfile.OpenChecked(path)
	if err != nil {
		return err
	}
	name := path + boltfile.CopySuffix
	if err := fsutil.Remove(name); err != nil { // remove any copy that a crash left behind
		return errors.Join(err, from.Close())
	}
	to, err := boltfile.OpenChecked(name)
	if err == nil {
		to.AllocSize = minFree // bbolt's file growth step; the default is 16 MiB
		to.NoFreelistSync = !boltfile.UsageOf(from).NeedsFreelist()
		err = errors.Join(bbolt.Compact(to, from, copyBytes), to.Close())
	}
	if err = errors.Join(err, from.Close()); err == nil {
		err = os.Rename(name, path)
	}
	if err != nil {
		return errors.Join(err, fsutil.Remove(name))
	}
	return nil
}
