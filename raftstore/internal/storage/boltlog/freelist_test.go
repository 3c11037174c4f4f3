package boltlog

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

func storesFreelist(t *testing.T, db *bbolt.DB) bool {
	const offsetInMeta = 48
	var file bytes.Buffer
	testutil.OK(t, db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(&file)
		return err
	}))
	return binary.NativeEndian.Uint64(file.Bytes()[offsetInMeta:]) != math.MaxUint64
}

func TestOnlyClosedLargeLogStoresFreelist(t *testing.T) {
	for cache, want := range map[int64]bool{1: true, math.MaxInt64: false} {
		t.Cleanup(boltfile.AssumeCache(cache))
		l, m := newLog(t, 1, 20)
		closeLog(t, l)
		for _, step := range []string{"Close", "Rewrite"} {
			if step == "Rewrite" {
				testutil.OK(t, Rewrite(l.path))
			}
			db, err := boltfile.Open(l.path)
			testutil.OK(t, err)
			if got := storesFreelist(t, db); got != want {
				t.Errorf("with a cache of %d bytes, %s has stored a freelist: %t", cache, step, got)
			}
			testutil.OK(t, db.Close())
		}

		l = openAt(t, l.path)
		m.do(t, l, 20)
		m.check(t, l)
		if storesFreelist(t, l.db) {
			t.Error("a write has stored a freelist")
		}
		closeLog(t, l)
	}
}
