package state

import (
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// TestSumIsStoredFromItsLevel checks that a file of an older format has no sum. An older release may still write such a
// file, and would not update the sum.
func TestSumIsStoredFromItsLevel(t *testing.T) {
	for _, h := range []entry.Header{{Stamp: 1, Version: level.FileSums - 1}, {Stamp: 1, Version: level.FileSums}} {
		m := newMachine(t, manualFlush)
		applyNext(t, m, h, addOp("a", 1000, "data"))
		path := filepath.Join(t.TempDir(), "snapshot.db")
		testutil.OK(t, os.WriteFile(path, snapshotBytes(t, m), 0o600))
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
		testutil.OK(t, err)
		var hasSum bool
		testutil.OK(t, db.View(func(tx *bbolt.Tx) error {
			hasSum = tx.Bucket(metaBucket).Get(sumKey) != nil
			return nil
		}))
		testutil.OK(t, db.Close())
		if want := h.Version == level.FileSums; hasSum != want {
			t.Errorf("level %d: the file has a sum: %v, want %v", h.Version, hasSum, want)
		}
	}
}
