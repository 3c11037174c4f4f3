package boltfile

import (
	"bytes"
	"encoding/binary"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestReadAhead checks that a Cursor returns every key and value, and requests the file's regions as it reaches them.
// The small bucket is stored inline, and the large bucket has a value that spans several regions.
func TestReadAhead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	db, err := Open(path)
	testutil.OK(t, err)
	defer db.Close()
	sizes := map[string][]int{
		"empty": nil,
		"small": {1, 0, 2},
		"large": append(slices.Repeat([]int{readAheadBytes / 16}, 48), 3*readAheadBytes),
	}
	for name, sizes := range sizes {
		value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, sizes[i]) }
		testutil.OK(t, Update(db, func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucket([]byte(name))
			for i := 0; i < len(sizes) && err == nil; i++ {
				err = b.Put(binary.BigEndian.AppendUint32(nil, uint32(i)), value(i))
			}
			return err
		}))
		var ahead ReadAhead
		var requested []int // the number of regions that had been requested at each key
		testutil.OK(t, View(db, func(tx *bbolt.Tx) error {
			return ahead.Cursor(tx.Bucket([]byte(name))).ForEach(func(k, v []byte) error {
				if i := len(requested); int(binary.BigEndian.Uint32(k)) != i || !bytes.Equal(v, value(i)) {
					t.Errorf("%s: item %d is wrong", name, i)
				}
				missing := func(done bool) bool { return !done }
				requested = append(requested, len(slices.DeleteFunc(slices.Clone(ahead.requested), missing)))
				return nil
			})
		}))
		if len(requested) != len(sizes) {
			t.Fatalf("%s: got %d items, want %d", name, len(requested), len(sizes))
		}
		if name == "large" && (requested[0] < 2 || requested[0] > 3 || requested[len(sizes)-1] < 6) {
			t.Errorf("regions requested at each key: %v; want 2 or 3 at first, and at least 6 in the end", requested)
		}
	}
}
