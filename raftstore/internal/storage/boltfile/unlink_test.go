package boltfile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestUnlink pins the undocumented behavior of bbolt on which Unlink relies.
func TestUnlink(t *testing.T) {
	const valuePages = 20
	path, key := filepath.Join(t.TempDir(), "file"), []byte("key")
	db, err := Open(path)
	testutil.OK(t, err)
	defer func() { db.Close() }()
	testutil.OK(t, Update(db, func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket(itemsBucket)
		testutil.OK(t, err)
		return PutOutOfLine(b, key, make([]byte, valuePages*os.Getpagesize()))
	}))
	testutil.OK(t, Update(db, func(tx *bbolt.Tx) error { return Unlink(tx.Bucket(itemsBucket), key) }))
	freePages := func() int { return int(UsageOf(db).Free) / os.Getpagesize() }
	if freePages() >= valuePages {
		t.Error("the value's pages were freed")
	}
	var names []string
	testutil.OK(t, Check(path, func(_, key, _ []byte) error {
		names = append(names, string(key))
		return nil
	}))
	if !slices.Equal(names, []string{string(itemsBucket)}) {
		t.Errorf("the file holds %q, want only an empty bucket", names)
	}
	testutil.OK(t, db.Close())
	db, err = Open(path)
	testutil.OK(t, err)
	if freePages() < valuePages {
		t.Error("the value's pages are still leaked after the file was reopened")
	}
}
