package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

var itemsBucket = []byte("items")

// scattered returns an open file that stores its freelist, and whose leaves are not in key order. Its pages are small,
// so that the tree is deep and the list has overflow pages.
func scattered(t *testing.T) *bbolt.DB {
	opts := Options()
	opts.PageSize, opts.NoFreelistSync, opts.NoSync = minPageSize, false, true
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, opts)
	testutil.OK(t, err)
	t.Cleanup(func() { db.Close() })
	random := rand.New(rand.NewPCG(1, 2))
	for range 6 {
		testutil.OK(t, rewrite(db, random, 100))
	}
	return db
}

// rewrite stores n random keys in one transaction.
func rewrite(db *bbolt.DB, random *rand.Rand, n int) error {
	return Update(db, func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(itemsBucket)
		for ; n > 0 && err == nil; n-- {
			err = b.Put(binary.BigEndian.AppendUint64(nil, random.Uint64N(400)), make([]byte, random.IntN(300)))
		}
		return err
	})
}

// copyOf returns a copy of the current version of db.
func copyOf(t *testing.T, db *bbolt.DB) (v Version) {
	testutil.OK(t, View(db, func(tx *bbolt.Tx) error {
		v = VersionOf(tx)
		v.file = bytes.Clone(v.file)
		return nil
	}))
	return v
}

// flipInFreelist flips the bits of mask in one byte of the stored freelist of db.
func flipInFreelist(t *testing.T, db *bbolt.DB, offset int, mask byte) {
	v := copyOf(t, db)
	at := int64(v.meta.freelist)*minPageSize + int64(offset)
	f, err := os.OpenFile(db.Path(), os.O_WRONLY, 0)
	testutil.OK(t, err)
	defer f.Close()
	_, err = f.WriteAt([]byte{v.file[at] ^ mask}, at)
	testutil.OK(t, err)
}

func TestEveryBitOfFreelistIsChecked(t *testing.T) {
	db := scattered(t)
	v := copyOf(t, db)
	testutil.OK(t, v.Check(Layout{}, ignoreKey))
	list := v.file[v.meta.freelist*minPageSize:][:db.Stats().FreelistInuse]
	for bit := range 8 * len(list) {
		list[bit/8] ^= 1 << (bit % 8)
		if _, err := newWalker(v.file, v.meta, Layout{}, ignoreKey).run(v.meta); !errors.Is(err, ErrDamaged) {
			t.Fatalf("bit %d: got %v, want ErrDamaged", bit, err)
		}
		list[bit/8] ^= 1 << (bit % 8)
	}
	flipInFreelist(t, db, pageHeader, 1)
	if err := Check(db.Path(), nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("Check = %v, want ErrDamaged", err)
	}
}

// TestUpdateDistrustsFreelist damages the freelist of an open file, in each place that bbolt reads again.
func TestUpdateDistrustsFreelist(t *testing.T) {
	const idOffset, overflowOffset = 0, 12
	for _, offset := range []int{idOffset, overflowOffset} {
		db := scattered(t)
		flipInFreelist(t, db, offset, 8)
		err := Update(db, func(*bbolt.Tx) error { return errors.New("the transaction has run") })
		if !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d of the header: got %v, want ErrDamaged", offset, err)
		}
	}
	for _, mask := range []byte{0, 1} {
		db := scattered(t)
		flipInFreelist(t, db, pageHeader, mask)
		db.MaxSize = 1 // This makes the commit fail.
		err := Update(db, func(tx *bbolt.Tx) error {
			return tx.Bucket(itemsBucket).Put([]byte("large"), make([]byte, 1<<20))
		})
		if err == nil || errors.Is(err, ErrDamaged) != (mask != 0) {
			t.Errorf("a failed commit, with the bits %#x of an entry flipped: %v", mask, err)
		}
	}
}

// TestIntactFreelistsPass checks the lists that bbolt writes beside a reader, after failed commits, and after commits
// without a list. The lists' lengths cross page boundaries, and the limit of the count in the header.
func TestIntactFreelistsPass(t *testing.T) {
	testutil.Large(t)
	for _, freePages := range []int{0, longFreelist + 800} {
		db, random := scattered(t), rand.New(rand.NewPCG(3, 4))
		resize := func(pages int) error {
			return Update(db, func(tx *bbolt.Tx) error {
				return tx.Bucket(itemsBucket).Put([]byte("large"), make([]byte, pages*minPageSize))
			})
		}
		testutil.OK(t, errors.Join(resize(freePages), resize(0)))
		for round := range 15 {
			testutil.OK(t, resize(round*150))
			testutil.OK(t, View(db, func(reader *bbolt.Tx) error {
				for range 10 {
					db.NoFreelistSync = random.IntN(5) == 0
					testutil.OK(t, rewrite(db, random, random.IntN(20)))
					testutil.OK(t, checkFreelist(db))
				}
				db.MaxSize = 1
				if err := resize(freePages + 40000); err == nil || errors.Is(err, ErrDamaged) {
					t.Errorf("a commit beyond the maximum size: %v", err)
				}
				db.MaxSize = 0
				return VersionOf(reader).Check(Layout{}, ignoreKey)
			}))
		}
	}
}
