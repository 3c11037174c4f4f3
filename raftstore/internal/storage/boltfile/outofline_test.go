package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
)

var mixedLayout = Layout{AnyOrder: itemsBucket, OutOfLine: itemsBucket}

// mixed is like scattered, but adds values of all sizes that are out of line. It also returns all keys and values.
func mixed(t *testing.T) (db *bbolt.DB, items map[string]string) {
	db, items = scattered(t), make(map[string]string)
	random := rand.New(rand.NewPCG(3, 4))
	testutil.OK(t, db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(itemsBucket)
		err := b.ForEach(func(key, value []byte) error {
			items[string(key)] = string(value)
			return nil
		})
		for i := range uint64(400) {
			key := append(binary.BigEndian.AppendUint64(nil, i), "out of line"...)
			value := bytes.Repeat([]byte{byte(i)}, 1+random.IntN(2*minPageSize))
			items[string(key)] = string(value)
			err = errors.Join(err, PutOutOfLine(b, key, value))
		}
		return err
	}))
	return db, items
}

func TestReadersAcceptBothLayouts(t *testing.T) {
	db, want := mixed(t)
	readers := map[string]func(tx *bbolt.Tx, f func(key, value []byte) error) error{
		"ForEach": func(tx *bbolt.Tx, f func(key, value []byte) error) error { return ForEach(tx, itemsBucket, f) },
		"Check": func(tx *bbolt.Tx, f func(key, value []byte) error) error {
			return VersionOf(tx).Check(mixedLayout, func(bucket, key, value []byte) error {
				if bucket == nil {
					return nil
				}
				return f(key, value)
			})
		},
		"Get": func(tx *bbolt.Tx, f func(key, value []byte) error) error {
			b := tx.Bucket(itemsBucket)
			return b.ForEach(func(key, _ []byte) error { return f(key, Get(b, key)) })
		},
		"GetWithHint": func(tx *bbolt.Tx, f func(key, value []byte) error) error {
			b := tx.Bucket(itemsBucket)
			return b.ForEach(func(key, _ []byte) error { return f(key, GetWithHint(b, key, 1<<20)) })
		},
	}
	for _, cacheBytes := range []int64{1 << 30, 1} {
		defer AssumeCache(cacheBytes)()
		for name, read := range readers {
			got, calls := make(map[string]string), 0
			testutil.OK(t, View(db, func(tx *bbolt.Tx) error {
				return read(tx, func(key, value []byte) error {
					got[string(key)] = string(value)
					calls++
					return nil
				})
			}))
			if !maps.Equal(got, want) || calls != len(want) {
				t.Errorf("%s, cache of %d bytes: got %d items, which differ from the %d stored", name, cacheBytes,
					calls, len(want))
			}
		}
	}
}

func TestValuesAreReadInFileOrder(t *testing.T) {
	db, _ := mixed(t)
	defer AssumeCache(1)()
	var addresses []uintptr
	testutil.OK(t, copyOf(t, db).Check(mixedLayout, func(_, _, value []byte) error {
		if len(value) > minPageSize {
			addresses = append(addresses, uintptr(unsafe.Pointer(&value[0])))
		}
		return nil
	}))
	if len(addresses) < 100 || !slices.IsSorted(addresses) {
		t.Errorf("%d large values were read; in the order of the file: %t", len(addresses), slices.IsSorted(addresses))
	}
}

// TestNestedBucketsNeedTheirLayout checks that Layout.AnyOrder alone, as the Raft log passes it, hides no bucket.
func TestNestedBucketsNeedTheirLayout(t *testing.T) {
	db, _ := mixed(t)
	defer AssumeCache(1)()
	buckets := 0
	testutil.OK(t, copyOf(t, db).Check(Layout{AnyOrder: itemsBucket}, func(bucket, _, value []byte) error {
		if bucket != nil && value == nil {
			buckets++
		}
		return nil
	}))
	if buckets != 400 {
		t.Errorf("got %d nested buckets, want 400", buckets)
	}
}

// TestFileOrderFindsTheSameDamageOutOfLine flips bits in the leaves, and in the headers and keys of the values' pages.
func TestFileOrderFindsTheSameDamageOutOfLine(t *testing.T) {
	defer AssumeCache(1)()
	db, _ := mixed(t)
	v, random := copyOf(t, db), rand.New(rand.NewPCG(5, 6))
	v.meta.freelist = noFreelist // The list would reveal some of the damage by itself.
	refused := 0
	for range 500 {
		at, bit := random.Uint64N(v.meta.pages)*minPageSize+random.Uint64N(120), byte(1)<<random.IntN(8)
		v.file[at] ^= bit
		inKeyOrder, inFileOrder := v.Check(Layout{OutOfLine: itemsBucket}, ignoreKey), v.Check(mixedLayout, ignoreKey)
		v.file[at] ^= bit
		if (inKeyOrder == nil) != (inFileOrder == nil) {
			t.Fatalf("byte %d, bit %#x: in key order %v, in file order %v", at, bit, inKeyOrder, inFileOrder)
		}
		if inFileOrder != nil {
			refused++
		}
	}
	if refused == 0 {
		t.Error("no damage was found")
	}
}

// TestCheckRefusesForeignKeysOutOfLine checks that the walker finds the damage itself, without a value's checksum.
func TestCheckRefusesForeignKeysOutOfLine(t *testing.T) {
	const name = "name"
	for _, keys := range [][]string{{"other"}, {name, "other"}} {
		db := scattered(t)
		testutil.OK(t, db.Update(func(tx *bbolt.Tx) error {
			nested, err := tx.Bucket(itemsBucket).CreateBucket([]byte(name))
			testutil.OK(t, err)
			for _, key := range keys {
				testutil.OK(t, nested.Put([]byte(key), make([]byte, minPageSize)))
			}
			return nil
		}))
		if err := copyOf(t, db).Check(mixedLayout, ignoreKey); !errors.Is(err, ErrDamaged) {
			t.Errorf("got %v for a nested bucket with the keys %q", err, keys)
		}
	}
}
