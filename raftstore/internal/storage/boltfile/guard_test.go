package boltfile

import (
	"errors"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestGrowthErrorHasErrno checks that Update returns the system's errno when the file cannot grow, so that callers can
// recognize a full disk or an exceeded quota.
func TestGrowthErrorHasErrno(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := Open(path)
	testutil.OK(t, err)
	defer db.Close()
	calls := 0
	put := func(size int) error {
		return Update(db, func(tx *bbolt.Tx) error {
			calls++
			b, err := tx.CreateBucketIfNotExists([]byte("b"))
			if err != nil {
				return err
			}
			return b.Put([]byte("k"), make([]byte, size))
		})
	}
	var old unix.Rlimit
	testutil.OK(t, unix.Getrlimit(unix.RLIMIT_FSIZE, &old))
	testutil.OK(t, unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 1 << 20, Max: old.Max}))
	err = put(2 << 20)
	testutil.OK(t, unix.Setrlimit(unix.RLIMIT_FSIZE, &old))
	if !errors.Is(err, unix.EFBIG) || calls != 1 {
		t.Errorf("got %v after %d calls, want EFBIG after 1", err, calls)
	}
	testutil.OK(t, put(2<<20))
	if !errors.Is(put(-1), ErrDamaged) { // a negative size makes the transaction function panic
		t.Error("a panic in the transaction was not returned as ErrDamaged")
	}
	testutil.OK(t, put(3<<20))
}
