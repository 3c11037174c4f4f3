package state

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// editMeta calls f to modify the meta bucket of the state file at path, and returns the bucket's resulting keys and
// values.
func editMeta(t *testing.T, path string, f func(meta *bbolt.Bucket) error) (keys, values [][]byte) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	testutil.OK(t, err)
	err = db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(metaBucket)
		if err := f(b); err != nil {
			return err
		}
		return b.ForEach(func(k, v []byte) error {
			keys, values = append(keys, bytes.Clone(k)), append(values, bytes.Clone(v))
			return nil
		})
	})
	testutil.OK(t, errors.Join(err, db.Close()))
	return keys, values
}

// TestChangedMetaRecordIsFound checks that a flipped bit in any byte of the meta bucket's keys and values is detected.
// The bucket holds the applied index, the log time and the request results, so undetected corruption could undo
// acknowledged writes.
func TestChangedMetaRecordIsFound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	m := openAt(t, path, manualFlush)
	applyNext(t, m, entry.Header{Stamp: 1000}, addOp("a", 5000, "data"), removeOp("b"))
	flush(t, m)
	testutil.OK(t, m.Close())
	keys, values := editMeta(t, path, func(*bbolt.Bucket) error { return nil })
	if len(keys) < 3 {
		t.Fatalf("the file has %d meta records", len(keys))
	}
	for i, key := range keys {
		whole := append(bytes.Clone(key), values[i]...)
		for at := range whole {
			changed := bytes.Clone(whole)
			changed[at] ^= 1 << (at % 8)
			editMeta(t, path, func(b *bbolt.Bucket) error {
				return errors.Join(b.Delete(key), b.Put(changed[:len(key)], changed[len(key):]))
			})
			if _, _, err := read(path); !errors.Is(err, boltfile.ErrDamaged) && !errors.Is(err, ErrForeign) {
				t.Errorf("byte %d of %q is changed: %v", at, key, err)
			}
			editMeta(t, path, func(b *bbolt.Bucket) error {
				return errors.Join(b.Delete(changed[:len(key)]), b.Put(key, values[i]))
			})
		}
	}
	if _, _, err := read(path); err != nil {
		t.Errorf("as it was: %v", err)
	}
}

// TestLogTimeAlwaysAdvances checks that log time keeps advancing even after an entry with the maximum timestamp.
func TestLogTimeAlwaysAdvances(t *testing.T) {
	m := newMachine(t, manualFlush)
	for i, want := range []uint64{entry.LastLeap, entry.LastLeap + entry.LeapStep, entry.LastLeap + 2*entry.LeapStep} {
		applyNext(t, m, entry.Header{Stamp: entry.LastStamp})
		if stamp, _ := m.Clock(); stamp != want {
			t.Errorf("after %d entries it is %d, want %d", i+1, stamp, want)
		}
	}
}

// TestStateWithExcessiveTimestamp checks that a state file is rejected if its log time exceeds entry.LastStamp, because
// nothing could be stored in such a state.
func TestStateWithExcessiveTimestamp(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	testutil.OK(t, openAt(t, path, manualFlush).Close())
	for stamp, ok := range map[uint64]bool{entry.LastStamp: true, entry.LastStamp + 1: false, 1<<64 - 1: false} {
		editMeta(t, path, func(b *bbolt.Bucket) error { return putMeta(b, clockKey, appendIntegers(nil, stamp, 1, 1)) })
		if _, _, err := read(path); (err == nil) != ok {
			t.Errorf("a stamp of %d: %v", stamp, err)
		}
	}
}
