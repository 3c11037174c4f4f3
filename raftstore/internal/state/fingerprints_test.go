package state

import (
	"errors"
	"os"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// withRoomFor returns a machine with one session, and with memory for the given number of further short keys.
func withRoomFor(t *testing.T, keys int64) *Machine {
	o := manualFlush
	o.MemoryBytes = keymemory.Caches + (1+keys)*keymemory.PerKey
	m := newMachine(t, o)
	applyNext(t, m, at(1), addOp("mine", 1000, "data"))
	return m
}

// received writes snapshot to a file beside m's state file, and returns its path.
func received(t *testing.T, m *Machine, snapshot []byte) string {
	path := m.path + ".received"
	testutil.OK(t, os.WriteFile(path, snapshot, 0o600))
	return path
}

func TestSnapshotIsIndexedEarlyOnlyIfItFits(t *testing.T) {
	donor := newMachine(t, manualFlush)
	changeKeys(t, donor, []int{0, 1, 2}, storeTree)
	// The same ID in another namespace is no duplicate.
	wantStatus(t, donor, newestHeader, addOp(variedKey(0), 1000, "data"), wire.OK)
	snapshot := snapshotBytes(t, donor)
	for keys, wantIndexed := range map[int64]bool{0: false, 4: false, 100: true} {
		m := withRoomFor(t, keys)
		path := received(t, m, snapshot)
		testutil.OK(t, m.Check(path, 1))
		c := m.verified.Load().c
		if c.isIndexed != wantIndexed || !wantIndexed && c.footprint() != 0 {
			t.Errorf("room for %d keys: isIndexed = %t, with %d bytes", keys, c.isIndexed, c.footprint())
		}
		testutil.OK(t, m.Install(path))
		if dump(t, m) != dump(t, donor) || m.held.Load() != donor.held.Load() {
			t.Errorf("room for %d keys: the installed state differs", keys)
		}
	}
}

// rewriteSnapshot returns a snapshot of donor in which edit has changed each item. The items' checksums are valid.
func rewriteSnapshot(t *testing.T, donor *Machine, edit func(*item)) []byte {
	path := received(t, donor, snapshotBytes(t, donor))
	db, err := bbolt.Open(path, 0o600, nil)
	testutil.OK(t, err)
	testutil.OK(t, db.Update(func(tx *bbolt.Tx) error {
		items, edited := tx.Bucket(sessionsBucket), map[[keySize]byte][]byte{}
		cursor := items.Cursor()
		for k, v := cursor.First(); k != nil; k, v = cursor.Next() {
			x, _ := readRecord(k, v)
			edit(&x)
			edited[[keySize]byte(k)] = recordOf([keySize]byte(k), makeValue(x))
		}
		var err error
		for k, v := range edited {
			err = errors.Join(err, items.Put(k[:], v))
		}
		return err
	}))
	testutil.OK(t, db.Close())
	snapshot, err := os.ReadFile(path)
	testutil.OK(t, err)
	return snapshot
}

// TestUnindexedSnapshotIsValidated checks that the faults which only an index would reveal are found before the
// machine gives up its state.
func TestUnindexedSnapshotIsValidated(t *testing.T) {
	donor, h := newMachine(t, manualFlush), at(1)
	h.Version = level.FileSums - 1 // The edits would change the sum of the file.
	for n := range 4 {
		applyNext(t, donor, h, changeOf(storeTree(3*n)...))
	}
	for name, c := range map[string]struct {
		edit    func(*item)
		isValid bool
	}{
		"unchanged": {func(*item) {}, true},
		"duplicate key": {func(x *item) {
			if string(x.id) == variedKey(9) {
				x.id = []byte(variedKey(0))
			}
		}, false},
		"malformed page": {func(x *item) {
			if string(x.data) == "9" {
				x.id = x.id[:8]
			}
		}, false},
	} {
		snapshot := rewriteSnapshot(t, donor, c.edit)
		for keys := range int64(8) { // The room ends before, between and after the edited items.
			m := withRoomFor(t, keys)
			err := installSnapshot(m, snapshot)
			if c.isValid {
				testutil.OK(t, err)
				continue
			}
			if !errors.Is(err, ErrNotInstalled) || !errors.Is(err, boltfile.ErrDamaged) {
				t.Errorf("%s, with room for %d keys: got %v, want a damaged snapshot", name, keys, err)
			}
			if get(t, m, "mine") != "data" || get(t, reopen(t, m), "mine") != "data" {
				t.Errorf("%s, with room for %d keys: the old state is gone", name, keys)
			}
		}
	}
}

// TestSecondReadOfSnapshotFails checks that the machine stops with its old file if a verified snapshot has become
// unreadable by the time that the old indexes are gone.
func TestSecondReadOfSnapshotFails(t *testing.T) {
	donor := newMachine(t, manualFlush)
	applyNext(t, donor, at(1), addOp("theirs", 1000, "data"))
	m := withRoomFor(t, 0)
	flush(t, m)
	path := received(t, m, snapshotBytes(t, donor))
	m.opts.Received = func() error { return os.Truncate(path, 100) }
	if err := m.Install(path); err == nil || errors.Is(err, ErrNotInstalled) {
		t.Fatalf("got %v, want an error that stops the machine", err)
	}
	if _, _, err := m.Get(Sessions, []byte("mine"), 0); err == nil {
		t.Error("a machine without its indexes answers reads")
	}
	if get(t, reopen(t, m), "mine") != "data" {
		t.Error("the old state file is gone")
	}
}
