package state

import (
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// sessionsIn returns the raw keys and values of db's sessions bucket.
func sessionsIn(t *testing.T, db *bbolt.DB) map[string]string {
	t.Helper()
	all := make(map[string]string)
	err := db.View(func(tx *bbolt.Tx) error {
		return boltfile.ForEach(tx, sessionsBucket, func(k, v []byte) error {
			all[string(k)] = string(v)
			return nil
		})
	})
	testutil.OK(t, err)
	return all
}

// newCompaction returns a compaction of m that the test performs step by step.
func newCompaction(t *testing.T, m *Machine) *compaction {
	t.Helper()
	to, err := openFile(filepath.Join(t.TempDir(), "copy.db"), true)
	testutil.OK(t, err)
	t.Cleanup(func() { to.Close() })
	m.journal = &compaction{m: m, from: m.db, to: to, path: to.Path()}
	return m.journal
}

// lastTransaction returns the ID of the last write transaction on db.
func lastTransaction(t *testing.T, db *bbolt.DB) (id int) {
	t.Helper()
	testutil.OK(t, db.View(func(tx *bbolt.Tx) error { id = tx.ID(); return nil }))
	return id
}

// TestCopyTracksChanges checks that a compaction picks up changes that are made while it copies the state file. Only a
// changed key that it has already copied may be queued for a second copy.
func TestCopyTracksChanges(t *testing.T) {
	m := newMachine(t, manualFlush)
	const timeout = 1_000_000
	change := func(from, to, step int, f func(i int) entry.Op) {
		t.Helper()
		var ops []entry.Op
		for i := from; i < to; i += step {
			ops = append(ops, f(i))
		}
		applyNext(t, m, entry.Header{Stamp: 1}, ops...)
		flush(t, m)
	}
	data := strings.Repeat("x", 800)
	add := func(i int) entry.Op { return addOp(fmt.Sprint(i), timeout+uint64(i), data) }
	remove := func(i int) entry.Op { return removeOp(fmt.Sprint(i)) }
	const n = largeBatchKeys / 2
	change(n, 5*n, 1, add)

	c := newCompaction(t, m)
	next, err := c.copyFrom(nil)
	if err != nil || next == nil {
		t.Fatal(next, err)
	}
	repeat := func(changed [][keySize]byte) {
		t.Helper()
		testutil.OK(t, c.recopy(t.Context(), changed, true))
	}
	change(n, n+4, 2, remove)
	if list := c.takeIfLarge(next); list != nil {
		t.Errorf("takeIfLarge returned %d keys, want none", len(list))
	}
	change(n+4, 4*n, 2, remove)
	change(5*n, 6*n, 1, add)
	change(0, n/2, 1, add) // the added items sort before all others in the state file
	list := c.takeIfLarge(next)
	for _, k := range list {
		if string(k[:]) >= string(next) {
			t.Fatal("takeIfLarge returned a key that has not been copied yet")
		}
	}
	if len(list) <= n/2 || len(c.changed) > 0 {
		t.Errorf("%d taken, %d left", len(list), len(c.changed))
	}
	repeat(list)
	change(n/2, n/2+10, 1, add)
	for next != nil {
		if next, err = c.copyFrom(next); err != nil {
			t.Fatal(err)
		}
	}
	change(0, n, 3, remove)
	repeat(c.take())
	if got, want := sessionsIn(t, c.to), sessionsIn(t, m.db); !maps.Equal(got, want) || len(got) < n {
		t.Errorf("the copy has %d sessions, the file %d", len(got), len(want))
	}
	m.journal = nil
}

// TestCatchUp checks that compaction recopies a large backlog of changed keys in few transactions, and fails with
// ErrBehind if a large backlog does not shrink.
func TestCatchUp(t *testing.T) {
	m := newMachine(t, manualFlush)
	c := newCompaction(t, m)
	list := func(n int) (keys [][keySize]byte) {
		for i := range n {
			keys = append(keys, sessionKey(uint64(i), 1), sessionKey(uint64(i), 1))
		}
		return keys
	}
	for name, tt := range map[string]struct {
		// lists holds the number of changed keys that each round of recopying finds. Its final element applies to all
		// further rounds.
		lists        []int
		rounds       int
		transactions int
		want         error
	}{
		"nothing":                {[]int{0}, 1, 0, nil},
		"little":                 {[]int{100}, 1, 1, nil},
		"shrinking backlog":      {[]int{3 * largeBatchKeys, largeBatchKeys, 600, 100}, 4, 3 + 1 + 3 + 1, nil},
		"constant large backlog": {[]int{3 * largeBatchKeys}, catchUpRounds, 3 * catchUpRounds, ErrBehind},
		"growing backlog": {[]int{2 * largeBatchKeys, 4 * largeBatchKeys}, catchUpRounds,
			2 + 4*(catchUpRounds-1), ErrBehind},
		"constant medium backlog": {[]int{largeBatchKeys / 4}, catchUpRounds,
			largeBatchKeys / 4 / smallBatchKeys * catchUpRounds, nil},
	} {
		t.Run(name, func(t *testing.T) {
			before, rounds := lastTransaction(t, c.to), 0
			err := c.catchUp(t.Context(), func() [][keySize]byte {
				rounds++
				return list(tt.lists[min(rounds, len(tt.lists))-1])
			})
			if n := lastTransaction(t, c.to) - before; err != tt.want || rounds != tt.rounds || n != tt.transactions {
				t.Errorf("%v, %d rounds, %d transactions", err, rounds, n)
			}
		})
	}
}
