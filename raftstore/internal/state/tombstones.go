package state

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/checksum"
)

// A tombstone marks an item in the state file as dead; see garbage.go. Tombstones are stored in lists in the meta
// bucket. A list's key is listPrefix and the list's 8-byte number. Its value is the concatenated keys of dead items.

// listPrefix starts the meta bucket's key of every tombstone list.
var listPrefix = []byte("dead")

const (
	// listLength is the maximum number of tombstones in one list. Several lists fit into one page of the file.
	listLength = 60
	// maxListNumber is the highest number of a tombstone list in a valid state file. No real file reaches it.
	maxListNumber = 1 << 62
)

func listKey(number uint64) []byte { return appendIntegers(slices.Clip(listPrefix), number) }

// tombstoneChanges describes what one flush does to the tombstone lists.
type tombstoneChanges struct {
	died      []deadItem // died holds the items that get a tombstone.
	firstNew  uint64     // firstNew is the number of the first list that the flush writes.
	dropBelow uint64     // The flush deletes the lists whose numbers are lower than dropBelow.
}

func (t *tombstoneChanges) commit(meta *summedBucket) error {
	var obsolete [][]byte
	cur, end := meta.bucket.Cursor(), listKey(t.dropBelow)
	for k, _ := cur.Seek(listPrefix); k != nil && bytes.Compare(k, end) < 0; k, _ = cur.Next() {
		obsolete = append(obsolete, k)
	}
	for _, k := range obsolete {
		if err := meta.Delete(k); err != nil {
			return err
		}
	}
	number := t.firstNew
	for some := range slices.Chunk(t.died, listLength) {
		list := make([]byte, 0, len(some)*keySize)
		for i := range some {
			list = append(list, some[i].key[:]...)
		}
		if err := putMeta(meta, listKey(number), list); err != nil {
			return err
		}
		number++
	}
	return nil
}

// A tombstoneSet holds the tombstones of a state file, for one scan of the file's items.
type tombstoneSet struct {
	keys   []splitItemKey
	sorted bool
	at     int // at is the number of keys up to and including the last key that was looked up.
	// next is the number that follows the highest number of a list, or 0 if there is no list.
	next uint64
}

// A splitItemKey is the key of an item as two integers, which are faster to sort than bytes.
type splitItemKey struct{ expiry, seq uint64 }

func (a splitItemKey) compare(b splitItemKey) int {
	if a.expiry != b.expiry {
		return cmp.Compare(a.expiry, b.expiry)
	}
	return cmp.Compare(a.seq, b.seq)
}

// tombstonesIn reads all tombstones from the meta bucket of a state file.
func tombstonesIn(meta *bbolt.Bucket) (*tombstoneSet, error) {
	t, cur := new(tombstoneSet), meta.Cursor()
	for k, v := cur.Seek(listPrefix); bytes.HasPrefix(k, listPrefix); k, v = cur.Next() {
		list, ok := checksum.Cut(v, k)
		if !ok {
			return nil, errMeta
		}
		if err := t.addList(k, list); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// addList adds the tombstones of the list that is stored under key. Lists must be added in the order of their keys.
func (t *tombstoneSet) addList(key, list []byte) error {
	number := key[len(listPrefix):]
	if len(number) != 8 || binary.BigEndian.Uint64(number) > maxListNumber || len(list)%keySize != 0 {
		return malformed([]byte("a list of deleted items"))
	}
	t.next = binary.BigEndian.Uint64(number) + 1
	for k := range slices.Chunk(list, keySize) {
		expiry, seq := splitKey(k)
		t.keys = append(t.keys, splitItemKey{expiry, seq})
	}
	return nil
}

// has reports whether the item with the given key has a tombstone. It is fastest if the keys ascend.
func (t *tombstoneSet) has(key []byte) bool {
	if len(t.keys) == 0 || len(key) != keySize || mutant.IgnoreTombstones {
		return false
	}
	if !t.sorted {
		slices.SortFunc(t.keys, splitItemKey.compare)
		t.sorted = true
	}
	var k splitItemKey
	k.expiry, k.seq = splitKey(key)
	isBefore := t.at > 0 && k.compare(t.keys[t.at-1]) <= 0
	isAfter := t.at < len(t.keys) && k.compare(t.keys[t.at]) > 0
	if isBefore || isAfter {
		t.at, _ = slices.BinarySearchFunc(t.keys, k, splitItemKey.compare)
	}
	found := t.at < len(t.keys) && t.keys[t.at] == k
	if found {
		t.at++
	}
	return found
}
