package boltfile

import (
	"errors"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFailedGrowthIsNotRepeated fails the fsync with which bbolt extends a file. The caller must learn the errno, and
// decides whether to try again.
func TestFailedGrowthIsNotRepeated(t *testing.T) {
	put := func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket(itemsBucket)
		if err != nil {
			return err
		}
		return b.Put([]byte("large"), make([]byte, 1<<20))
	}
	for name, write := range map[string]func(*bbolt.DB) error{
		"Update": func(db *bbolt.DB) error { return Update(db, put) },
		"Write":  func(db *bbolt.DB) error { return Write(func() error { return db.Update(put) }) },
	} {
		for _, errno := range []unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EROFS, unix.EIO} {
			db, err := Open(filepath.Join(t.TempDir(), "db"))
			testutil.OK(t, err)
			testutil.FailCall(t, testutil.FileCall{Name: "fsync", File: "db"}, 1, errno, func() { err = write(db) })
			if !errors.Is(err, errno) {
				t.Errorf("%s: got %v, want %v", name, err, errno)
			}
			testutil.OK(t, errors.Join(write(db), db.Close()))
		}
	}
}
