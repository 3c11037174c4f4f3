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
	// copySuffix is added to the log's name for the copy that is made of it.
	copySuffix = ".compact"
	// minFree is the least free space for which a file is compacted: it is not worth it for a small log.
	minFree = 1 << 20
	// copyBytes are copied in one transaction.
	copyBytes = 8 << 20
)

// reclaimable is how much of a file is free if that is more than half of it, otherwise 0.
func reclaimable(size, used int64) int64 {
	if free := size - used; free > used && free >= minFree {
		return free
	}
	return 0
}

// Used is the number of bytes of pages in use.
func (l *Log) Used() int64 {
	var st unix.Stat_t
	if unix.Stat(l.path, &st) != nil {
		return 0
	}
	return st.Size - int64(l.Stats().FreeAlloc)
}

// Rewrite puts a copy of the log at path, which must not be open, in its place. The copy has nothing of entries that
// were deleted. After an error, or a crash, the log is whole.
func Rewrite(path string) error {
	if err := replace(path); err != nil {
		return err
	}
	return fsutil.SyncDir(filepath.Dir(path))
}

// Free is the number of free bytes that Open will release the next time. It is 0 while no more than half of the file is
// free.
func (l *Log) Free() int64 {
	size, err := boltfile.End(l.path) // what is beyond will be there again
	if err != nil {
		return 0
	}
	return reclaimable(size, size-int64(l.Stats().FreeAlloc))
}

// compact puts a copy of a file, without what is free in it, in the file's place. The copy is synced before that,
// so that a crash leaves one of the two, which hold the same; Open removes what is left of the copy. A copy that
// can't be made is only logged, and the file stays as it is. The error is one after which nobody knows which of the
// two a crash would leave.
func compact(path string, log hclog.Logger) error {
	if log == nil {
		log = hclog.NewNullLogger()
	}
	if err := replace(path); err != nil {
		log.Warn("the log's file is more than half free, and could not be made smaller", "error", err)
		return nil
	}
	log.Info("the log's file was more than half free, and is smaller now")
	return fsutil.SyncDir(filepath.Dir(path))
}

func replace(path string) error {
	from, err := boltfile.OpenChecked(path)
	if err != nil {
		return err
	}
	name := path + copySuffix
	if err := fsutil.Remove(name); err != nil { // left over from a crash
		return errors.Join(err, from.Close())
	}
	to, err := boltfile.OpenChecked(name)
	if err == nil {
		to.AllocSize = minFree // how much bbolt grows the file at a time; the default is 16 MiB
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
