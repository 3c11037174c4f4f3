package state

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// writeFile creates a state file whose sessions bucket holds the given key and raw value, and returns its path.
func writeFile(t *testing.T, key [keySize]byte, record []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "state.db")
	db, err := bbolt.Open(path, 0o600, nil)
	testutil.OK(t, err)
	err = db.Update(func(tx *bbolt.Tx) error {
		s, _ := tx.CreateBucket(sessionsBucket)
		m, _ := tx.CreateBucket(metaBucket)
		return errors.Join(m.Put(formatKey, formatValue), putMeta(m, clockKey, appendIntegers(nil, 1, 1<<20, 1)),
			s.Put(key[:], record))
	})
	testutil.OK(t, errors.Join(err, db.Close()))
	return path
}

// TestChangedRecordIsFound checks that the checksum detects a flipped bit anywhere in a stored item's key or value.
func TestChangedRecordIsFound(t *testing.T) {
	key := sessionKey(1<<40, 7)
	record := recordOf(key, makeValue(item{id: []byte("the id"), data: []byte("the data")}))
	whole := append(key[:], record...)
	for bit := range 8 * len(whole) {
		changed := bytes.Clone(whole)
		changed[bit/8] ^= 1 << (bit % 8)
		if _, ok := readRecord(changed[:keySize], changed[keySize:]); ok {
			t.Errorf("flipped bit %d of byte %d was not detected", bit%8, bit/8)
		}
	}
	x, ok := readRecord(key[:], record)
	if !ok || string(x.id) != "the id" || string(x.data) != "the data" || x.sealed {
		t.Errorf("the record as it was written: %+v, %v", x, ok)
	}
}

// TestChangedDataAreNotServed checks that data corrupted on disk is never returned: Get fails unless the cache has an
// intact copy, and Open rejects the file.
func TestChangedDataAreNotServed(t *testing.T) {
	key := sessionKey(1<<60, 7)
	id, data := []byte("the id"), []byte("data that are there once")
	path := writeFile(t, key, recordOf(key, makeValue(item{id: id, data: data})))
	m, err := Open(path, manualFlush)
	testutil.OK(t, err)
	if got, ok, err := m.Get(Sessions, id, 0); !ok || err != nil || !bytes.Equal(got.Bytes, data) {
		t.Fatalf("before: %q, %v, %v", got.Bytes, ok, err)
	}
	testutil.Damage(t, path, data)
	if got, ok, err := m.Get(Sessions, id, 0); !ok || err != nil || !bytes.Equal(got.Bytes, data) {
		t.Errorf("from memory: %q, %v, %v", got.Bytes, ok, err)
	}
	m.cache.clear()
	if got, ok, err := m.Get(Sessions, id, 0); !errors.Is(err, boltfile.ErrDamaged) {
		t.Errorf("after: %q, %v, %v; want %v", got.Bytes, ok, err, boltfile.ErrDamaged)
	}
	testutil.OK(t, m.Close())
	if m, err := Open(path, manualFlush); !errors.Is(err, boltfile.ErrDamaged) {
		t.Errorf("opened again: %v, want %v", err, boltfile.ErrDamaged)
		if m != nil {
			m.Close()
		}
	}
}
