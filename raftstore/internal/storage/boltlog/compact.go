package boltlog

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

const (
	// copySuffix is appended to the log's file name to name the temporary copy made during compaction.
	copySuffix = ".compact"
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

// Used returns the size of the file minus its free pages, in bytes.
func (l *Log) Used() int64 {
	var st unix.Stat_t
	if unix.Stat(l.path, &st) != nil {
		return 0
	}
	return st.Size - int64(l.Stats().FreeAlloc)
}

// Rewrite replaces the log at path with a compacted copy that contains no data of deleted entries. The log must not be
// open. It stays intact after an error or a crash.
func Rewrite(path string) error {
	if err := replace(path); err != nil {
		return err
	}
	return fsutil.SyncDir(filepath.Dir(path))
}

// Free returns how many bytes the next Open will reclaim by compaction. It returns 0 unless more than half of the file
// is free.
func (l *Log) Free() int64 {
	// Measure only up to the last page. Preallocated space does not count, because it would be allocated again.
	size, err := boltfile.End(l.path)
	if err != nil {
		return 0
	}
	return reclaimable(size, size-int64(l.Stats().FreeAlloc))
}

// compact replaces the file at path with a copy that has no free pages. The copy is fsynced before the rename, so a
// crash leaves one of two equivalent files, and Open removes any leftover copy.
//
// If the copy cannot be made, compact logs a warning, keeps the original and returns nil. It returns an error only if
// the directory fsync fails, because it is then unknown which file would survive a crash.
func compact(path string, log hclog.Logger) error {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	if err := replace(path); err != nil {
		log.Warn("cannot compact the raft log file, which is more than half free", "error", err)
		return nil
	}
	log.Info("compacted the raft log file, which was more than half free")
	return fsutil.SyncDir(filepath.Dir(path))
}

func replace(path string) error {
	from, err := boltfile.OpenChecked(path)
	if err != nil {
		return err
	}
	name := path + copySuffix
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
