package state

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

var withSums = entry.Header{Stamp: 1, Version: level.FileSums}

func drainSnapshot(m *Machine) (int64, error) {
	_, r, err := m.Stream()
	if err != nil {
		return 0, err
	}
	defer r.Close()
	return io.Copy(io.Discard, r)
}

// TestSumFollowsEveryWrite checks that no way of writing the state file causes a false report of damage, before, during
// or after the rises to level.FileSums and level.OutOfLine.
func TestSumFollowsEveryWrite(t *testing.T) {
	for seed := range uint64(3) {
		g, m := newGenerator(seed), newMachine(t, manualFlush)
		for i := range 400 {
			if i == 250 {
				g.useOutOfLine(t)
			}
			h, ops := g.entry()
			h.Version = max(h.Version, level.FileSums-1)
			if i > 100 {
				h.Version = max(h.Version, level.FileSums)
			}
			m.SetMembers(fmt.Append(nil, i))
			applyNext(t, m, h, ops...)
			switch g.r.IntN(20) {
			case 0:
				m = reopen(t, m)
			case 1:
				_, _, err := m.Compact(t.Context())
				testutil.OK(t, err)
			case 2:
				testutil.OK(t, installSnapshot(m, snapshotBytes(t, m)))
			case 3: // A commit is retried, although it has changed the file.
				m.flushMu.Lock()
				m.mu.Lock()
				set := m.takeFlushSet()
				m.mu.Unlock()
				err := errors.Join(m.loadTouched(set), m.commit(set), m.commit(set))
				m.mu.Lock()
				m.finishFlush(set)
				m.mu.Unlock()
				m.flushMu.Unlock()
				testutil.OK(t, err)
			case 4, 5, 6:
				flush(t, m)
			}
			testutil.OK(t, m.Damage())
		}
		if got := string(reopen(t, m).Members()); got != "399" {
			t.Errorf("seed %d: the file's members are %q", seed, got)
		}
	}
}

// TestHiddenKeyIsDetected checks that nothing passes on a state file from which any one key has vanished.
func TestHiddenKeyIsDetected(t *testing.T) {
	uses := map[string]func(*Machine) error{
		"startup":    func(m *Machine) error { _, _, err := read(m.path); return err },
		"snapshot":   func(m *Machine) error { _, err := drainSnapshot(m); return err },
		"compaction": func(m *Machine) error { _, _, err := m.Compact(t.Context()); return err },
		"backup": func(m *Machine) error {
			r, err := m.Backup(0, 0, backup.Header{})
			testutil.OK(t, err)
			defer r.Close()
			_, err = io.Copy(io.Discard, r)
			return err
		},
	}
	for name, use := range uses {
		for _, x := range [][2][]byte{{sessionsBucket, nil}, {metaBucket, clientSessionKey(1)}, {metaBucket, sumKey}} {
			m := newMachine(t, manualFlush)
			applyNext(t, m, withSums, addOp("a", 1000, "data"), addOp("b", 1000, "data"))
			flush(t, m)
			testutil.OK(t, m.db.Update(func(tx *bbolt.Tx) error {
				key, _ := tx.Bucket(x[0]).Cursor().Seek(x[1])
				return tx.Bucket(x[0]).Delete(key)
			}))
			if err := use(m); !errors.Is(err, errSum) || name != "startup" && m.Damage() == nil {
				t.Errorf("%s without %q: got %v, and the known damage is %v", name, x, err, m.Damage())
			}
		}
	}
}

// TestKnownDamage checks that a machine sends no snapshot from the moment it reads a damaged item until that item has
// been deleted.
func TestKnownDamage(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, withSums, addOp("a", 1000, "to be damaged"), addOp("b", 1000, "intact"))
	m = reopen(t, m)
	testutil.Damage(t, m.path, []byte("to be damaged"))
	if _, _, err := m.Get(Sessions, []byte("a"), 0); err == nil || m.Damage() == nil || get(t, m, "b") != "intact" {
		t.Fatalf("got %v, and the known damage is %v", err, m.Damage())
	}
	if n, err := drainSnapshot(m); n > 0 || !errors.Is(err, boltfile.ErrDamaged) {
		t.Errorf("sent %d bytes of a damaged file: %v", n, err)
	}
	applyNext(t, m, withSums, removeOp("a"))
	_, err := drainSnapshot(m)
	testutil.OK(t, errors.Join(err, m.Damage()))
}
