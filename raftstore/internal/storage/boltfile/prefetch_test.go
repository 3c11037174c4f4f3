package boltfile

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLeavesOf checks that Prefetch finds exactly the pages that hold its keys, and survives a damaged branch page.
func TestLeavesOf(t *testing.T) {
	path, name := filepath.Join(t.TempDir(), "file"), []byte("bucket")
	db, err := Open(path)
	testutil.OK(t, err)
	defer db.Close()
	const items = 2000 // enough for two levels of branch pages
	key := func(i int) []byte { return binary.BigEndian.AppendUint32([]byte("key"), uint32(i)) }
	value := func(i int) []byte { return append(append([]byte("value of "), key(i)...), make([]byte, 900)...) }
	testutil.OK(t, Update(db, func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket(name)
		for i := 0; i < items && err == nil; i++ {
			err = b.Put(key(i), value(i))
		}
		return err
	}))
	file, err := os.ReadFile(path)
	testutil.OK(t, err)
	size := db.Info().PageSize
	var keys [][]byte
	var want []uint64
	for _, i := range []int{0, 1, 2, 3, 500, 501, 1234, items - 1} {
		keys, want = append(keys, key(i)), append(want, uint64(bytes.Index(file, value(i))/size))
	}
	testutil.OK(t, View(db, func(tx *bbolt.Tx) error {
		root := uint64(tx.Bucket(name).Root())
		if got := leavesOf(bytes.NewReader(file), size, root, keys); !slices.Equal(got, slices.Compact(want)) {
			t.Errorf("got the pages %v, want %v", got, want)
		}
		Prefetch(tx.Bucket(name), path, keys)
		for at := range 100 {
			damaged := &file[int(root)*size+at]
			*damaged ^= 0xff
			leavesOf(bytes.NewReader(file), size, root, keys)
			*damaged ^= 0xff
		}
		return nil
	}))
}

// TestRequestedPages checks the exact pages that are requested from the kernel.
func TestRequestedPages(t *testing.T) {
	path, name := filepath.Join(t.TempDir(), "file"), []byte("bucket")
	db, err := Open(path)
	testutil.OK(t, err)
	defer db.Close()
	size := db.Info().PageSize
	testutil.OK(t, Update(db, func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket(name)
		if err != nil {
			return err
		}
		return PutOutOfLine(b, name, make([]byte, 20*size))
	}))
	var got [][2]uint64
	defer ObservePrefetch(func(first, last uint64) { got = append(got, [2]uint64{first, last}) })()
	testutil.OK(t, View(db, func(tx *bbolt.Tx) error {
		requestPages(tx, []uint64{15, 2, 4, 1000})
		value, first := Get(tx.Bucket(name), name), uint64(tx.Bucket(name).Bucket(name).Root())
		PrefetchValue(tx, value)
		PrefetchValue(tx, value[:size])
		PrefetchValue(tx, bytes.Clone(value))
		if want := [][2]uint64{{2, 4}, {15, 15}, {first, first + 20}}; !slices.Equal(got, want) {
			t.Errorf("got requests for the pages %v, want %v", got, want)
		}
		return nil
	}))
}
