package boltfile

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMetaWhoseSyncFailed fails the fsync of a transaction's meta page, then reopens the file on a working disk. It
// checks that the data seen after reopening survives a reboot, since the process relies on that data.
func TestMetaWhoseSyncFailed(t *testing.T) {
	disk := testutil.NewFaultyDisk(t)
	path := filepath.Join(disk.Dir, "db")
	value := func(db *bbolt.DB) (v []byte) {
		testutil.OK(t, db.View(func(tx *bbolt.Tx) error {
			v = bytes.Clone(tx.Bucket([]byte("b")).Get([]byte("k")))
			return nil
		}))
		return v
	}
	put := func(db *bbolt.DB, v string) error {
		return db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("b"))
			if err != nil {
				return err
			}
			return b.Put([]byte("k"), []byte(v))
		})
	}
	db, err := Open(path)
	testutil.OK(t, err)
	for range 3 {
		testutil.OK(t, put(db, "one"))
	}
	disk.Lose(path, 0, 2*int64(os.Getpagesize()))
	if err := put(db, "two"); err == nil {
		t.Fatal("the commit succeeded on a failing disk")
	}
	testutil.OK(t, db.Close())
	disk.Mend()
	db, err = Open(path)
	testutil.OK(t, err)
	found := value(db)
	testutil.OK(t, db.Close())
	disk.Restart()
	db, err = Open(path)
	testutil.OK(t, err)
	if again := value(db); !bytes.Equal(found, again) || string(found) != "two" {
		t.Errorf("read as %q, and as %q after a restart of the machine", found, again)
	}
	testutil.OK(t, db.Close())
}
