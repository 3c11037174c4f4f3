package boltfile

import (
	"errors"
	"os"
	"sync"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

// Resync rewrites and fsyncs the newest meta page of db, so that the disk matches what reads return after a write that
// may have failed.
//
// bbolt fsyncs a transaction's pages before it writes the meta page. If the fsync of the meta page fails, the kernel
// still caches that page as if it were on disk. The transaction then appears committed until the machine reboots, and
// the next transaction would overwrite pages that the on-disk meta page still references. For the space after the last
// page, see [fsutil.DropPageCache].
//
// db is nil if a library hides it. Pages that are mapped then stay in the page cache.
func Resync(db *bbolt.DB, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// The resync below evicts pages from the kernel's page cache. Unmap them first, because the kernel keeps pages that
	// are mapped.
	if fi, err := f.Stat(); err == nil && db != nil {
		err := View(db, func(*bbolt.Tx) error {
			unmap(db, fi.Size())
			return nil
		})
		if err != nil { // If db is closed, the file may have another writer.
			return err
		}
	}
	return resync(f)
}

// A Writer runs the write transactions of a file that stays in use after one of them has failed. The zero value is
// ready for use.
type Writer struct {
	mu          sync.Mutex // mu is held during a transaction, and guards needsResync.
	needsResync bool       // needsResync is true if the latest transaction has failed.
}

// Do calls transaction, which writes to db at path. If the previous transaction has failed, Do first calls [Resync].
func (w *Writer) Do(db *bbolt.DB, path string, transaction func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.needsResync {
		if err := Resync(db, path); err != nil {
			return err
		}
	}
	err := transaction()
	w.needsResync = err != nil
	return err
}

func resync(f *os.File) error {
	m, err := newestMeta(f)
	if err != nil {
		return err
	}
	at := int64(m.txid%2) * int64(m.pageSize)
	page := make([]byte, m.pageSize)
	if _, err := f.ReadAt(page, at); err != nil {
		return err
	}
	if err := fsutil.DropPageCache(f.Name(), int64(m.pages)*int64(m.pageSize)); err != nil {
		return err
	}
	return fsutil.WriteAt(f.Name(), page, at)
}

// resyncIfUnlocked rewrites and fsyncs the newest meta page of the file at path; Resync explains why. It does nothing
// if the file is missing, empty or locked.
func resyncIfUnlocked(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0) // NFS grants an exclusive lock only on a file that is open for writing.
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer fsutil.Flocked{File: f}.Close()
	if fi, err := f.Stat(); err != nil || fi.Size() == 0 {
		return err
	}
	switch err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); { // the same lock that bbolt takes
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil // bbolt will report that the file is locked
	case err != nil:
		return err
	}
	return resync(f)
}
