package state

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// TestCheckRefusesWhatInstallDoes checks that Check rejects a corrupt, empty or missing snapshot file, as Install
// would.
func TestCheckRefusesWhatInstallDoes(t *testing.T) {
	key := sessionKey(1<<60, 7)
	data := []byte("data that are there once")
	path := writeFile(t, key, recordOf(key, makeValue(item{id: []byte("the id"), data: data})))
	m := newMachine(t, manualFlush)
	if err := m.Check(path, 0); err != nil {
		t.Errorf("an intact file: %v", err)
	}
	testutil.Damage(t, path, data)
	if err := m.Check(path, 0); !errors.Is(err, boltfile.ErrDamaged) {
		t.Errorf("a changed record: %v, want %v", err, boltfile.ErrDamaged)
	}
	empty := filepath.Join(t.TempDir(), "empty")
	testutil.OK(t, os.WriteFile(empty, nil, 0o600))
	if err := m.Check(empty, 0); !errors.Is(err, boltfile.ErrDamaged) {
		t.Errorf("an empty file: %v, want %v", err, boltfile.ErrDamaged)
	}
	if err := m.Check(empty+" is elsewhere", 0); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no file: %v, want %v", err, os.ErrNotExist)
	}
}

// TestInstallAfterCheck checks when Machine.Install may reuse the snapshot contents that Machine.Check has parsed. It
// may do so for the same file under a new name, but not for a different file.
func TestInstallAfterCheck(t *testing.T) {
	dir := t.TempDir()
	file := func(name, id string) string {
		path := filepath.Join(dir, name)
		other := openAt(t, path, manualFlush)
		applyNext(t, other, entry.Header{Stamp: 1}, addOp(id, 60_000, "data of "+id))
		flush(t, other)
		testutil.OK(t, other.Close())
		return path
	}
	m := newMachine(t, manualFlush)
	for _, replaced := range []bool{false, true} {
		incoming, received := file("incoming", "one"), filepath.Join(dir, "received")
		testutil.OK(t, m.Check(incoming, 1))
		want := "one"
		if replaced {
			incoming, want = file("another", "two"), "two"
		}
		testutil.OK(t, errors.Join(os.Rename(incoming, received), m.Install(received)))
		if m.Len() != 1 || get(t, m, want) != "data of "+want {
			t.Errorf("replaced %v: there are %d sessions, and %q", replaced, m.Len(), get(t, m, want))
		}
	}
}

// TestCheckRefusesUnusableState checks that Check rejects a snapshot whose metadata would keep the node from continuing
// or restarting.
func TestCheckRefusesUnusableState(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sent")
	other := openAt(t, path, manualFlush)
	applyNext(t, other, entry.Header{Stamp: 1000}, addOp("a", 60_000, "data"))
	flush(t, other)
	applied, _ := other.Applied()
	testutil.OK(t, other.Close())
	m := newMachine(t, manualFlush)
	testutil.OK(t, m.Check(path, applied))
	if err := m.Check(path, applied+1); err == nil {
		t.Error("Check accepted a file that ends before the snapshot's index")
	}
	for name, record := range map[string]struct{ key, value []byte }{
		"no versions are left":          {clockKey, appendIntegers(nil, 1000, 1<<48-1, 0)},
		"a session's version is next":   {clockKey, appendIntegers(nil, 1000, 0, 0)},
		"no log entries are left":       {appliedKey, appendIntegers(nil, 1<<64-1, 1)},
		"a generation has no number":    {generationsKey, appendIntegers(nil, 0, 1<<16, 2)},
		"two spaces have a generation":  {generationsKey, appendIntegers(nil, 0, 0, 2)},
		"a request comes from later on": {clientSessionKey(9), appendIntegers(nil, 1<<62, 1)},
		"a version is of no request":    {clientSessionKey(9), append(appendIntegers(nil, hasVersions, 1, 1, 5, 7), 1)},
	} {
		var before []byte
		editMeta(t, path, func(b *bbolt.Bucket) error {
			before = bytes.Clone(b.Get(record.key))
			return putMeta(b, record.key, record.value)
		})
		if err := m.Check(path, 0); !errors.Is(err, boltfile.ErrDamaged) {
			t.Errorf("%s: %v, want %v", name, err, boltfile.ErrDamaged)
		}
		editMeta(t, path, func(b *bbolt.Bucket) error {
			if before == nil {
				return b.Delete(record.key)
			}
			return b.Put(record.key, before)
		})
	}
	testutil.OK(t, m.Check(path, applied))
}
