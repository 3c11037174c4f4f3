package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// addMany adds n sessions of size bytes each, whose IDs begin with prefix.
func addMany(t *testing.T, m *Machine, prefix string, n, size int) {
	t.Helper()
	var ops []entry.Op
	for i := range n {
		ops = append(ops, addOp(fmt.Sprint(prefix, i), 1_000_000+uint64(i), strings.Repeat("x", size)))
	}
	applyNext(t, m, at(1), ops...)
}

// TestCopyWithOtherKeysIsRefused makes a compaction miss changes, as a bug would. The state file must stay in use.
func TestCopyWithOtherKeysIsRefused(t *testing.T) {
	for name, change := range map[string]func() []entry.Op{
		"missing": func() []entry.Op { return []entry.Op{addOp("new", 1000, "data")} },
		"revived": func() []entry.Op { return []entry.Op{removeOp("old0")} },
		"swapped": func() []entry.Op { return []entry.Op{removeOp("old0"), addOp("new", 1000, "data")} },
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, manualFlush)
			addMany(t, m, "old", 10, 10)
			flush(t, m)
			c := newCompaction(t, m)
			testutil.OK(t, c.copySessions(t.Context()))
			applyNext(t, m, at(1), change()...)
			flush(t, m)
			c.take()
			if err := c.finish(t.Context()); !errors.Is(err, errCopyDiffers) || m.db == c.to {
				t.Errorf("got %v, want errCopyDiffers", err)
			}
			m.journal = nil
		})
	}
}

// TestBackupWithMissingKeysFails shortens a leaf after the file has passed its check, and before the backup reads it.
func TestBackupWithMissingKeysFails(t *testing.T) {
	m := newMachine(t, manualFlush)
	addMany(t, m, "session", 1000, 1000)
	flush(t, m)
	r, err := m.Backup(0, 0, backup.Header{})
	testutil.OK(t, err)
	defer r.Close()
	// Known damage makes the backup wait for the check, so its first byte shows that the check has ended.
	m.damage.note(errRecord)
	_, err = io.ReadFull(r, make([]byte, 1))
	testutil.OK(t, err)

	const countOffset = 10 // the position of the number of keys in a page's header
	file, err := os.OpenFile(m.path, os.O_WRONLY, 0)
	testutil.OK(t, err)
	defer file.Close()
	_, err = file.WriteAt(binary.NativeEndian.AppendUint16(nil, 1), int64(middleLeaf(t, m)*pageSize+countOffset))
	testutil.OK(t, err)
	if _, err := io.Copy(io.Discard, r); !errors.Is(err, errBackupDiffers) {
		t.Errorf("got %v, want errBackupDiffers", err)
	}
}

// middleLeaf returns the number of a leaf page near the middle of m's file that holds several items.
func middleLeaf(t *testing.T, m *Machine) (last int) {
	t.Helper()
	testutil.OK(t, m.db.View(func(tx *bbolt.Tx) error {
		for id := 2; id < int(tx.Size())/pageSize/2; id++ {
			page, err := tx.Page(id)
			if err != nil {
				return err
			}
			if page.Type == "leaf" && page.Count > 2 {
				last = id
			}
		}
		return nil
	}))
	return last
}
