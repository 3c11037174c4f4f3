//go:build !race

package boltfile

import (
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLimitedAddressSpace checks that several files can be written and reopened under an address space limit (ulimit
// -v).
func TestLimitedAddressSpace(t *testing.T) {
	var before unix.Rlimit
	testutil.OK(t, unix.Getrlimit(unix.RLIMIT_AS, &before))
	testutil.OK(t, unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: 8 << 30, Max: before.Max}))
	defer func() { testutil.OK(t, unix.Setrlimit(unix.RLIMIT_AS, &before)) }()
	if got := AddressSpace(); got != 8<<30 {
		t.Errorf("AddressSpace = %d, want 8 GiB", got)
	}
	dir := t.TempDir()
	for range 2 {
		for _, name := range []string{"one", "two", "three"} {
			db, err := Open(filepath.Join(dir, name))
			testutil.OK(t, err)
			defer db.Close()
			testutil.OK(t, db.Update(func(tx *bbolt.Tx) error {
				_, err := tx.CreateBucketIfNotExists([]byte("bucket"))
				return err
			}))
			testutil.OK(t, db.Close())
		}
	}
}
