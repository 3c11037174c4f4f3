package boltfile

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// keysOf returns the keys of itemsBucket as Version.Check visits them.
func keysOf(v Version, anyOrder []byte) (keys []string, err error) {
	err = v.Check(Layout{AnyOrder: anyOrder}, func(bucket, key, _ []byte) error {
		if bytes.Equal(bucket, itemsBucket) {
			keys = append(keys, string(key))
		}
		return nil
	})
	return keys, err
}

func TestLargeFileIsReadInFileOrder(t *testing.T) {
	v := copyOf(t, scattered(t))
	want, err := keysOf(v, itemsBucket)
	if err != nil || !slices.IsSorted(want) {
		t.Fatalf("a small file is not read in key order: %v", err)
	}
	defer AssumeCache(1)()
	got, err := keysOf(v, itemsBucket)
	testutil.OK(t, err)
	if slices.IsSorted(got) {
		t.Error("a large file is read in key order")
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("got %d keys, which differ from the %d keys in key order", len(got), len(want))
	}
}

// TestFileOrderFindsTheSameDamage flips bits in the headers, elements and first keys of all kinds of pages.
func TestFileOrderFindsTheSameDamage(t *testing.T) {
	defer AssumeCache(1)()
	v, random := copyOf(t, scattered(t)), rand.New(rand.NewPCG(5, 6))
	v.meta.freelist = noFreelist // The list would reveal some of the damage by itself.
	refused := 0
	for range 1000 {
		at, bit := random.Uint64N(v.meta.pages)*minPageSize+random.Uint64N(80), byte(1)<<random.IntN(8)
		v.file[at] ^= bit
		inKeyOrder, inFileOrder := v.Check(Layout{}, ignoreKey), v.Check(Layout{AnyOrder: itemsBucket}, ignoreKey)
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
