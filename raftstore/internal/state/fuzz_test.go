package state

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// FuzzStateFile checks that loading a corrupted state file, such as another node might send, either fails or yields
// consistent contents, and never panics.
func FuzzStateFile(f *testing.F) {
	m := newMachine(f, manualFlush)
	applyNext(f, m, at(1), addOp("a", 1000, "data"), addOp("b", 2000, "more data"))
	testutil.OK(f, m.Close())
	good, err := os.ReadFile(m.path)
	testutil.OK(f, err)
	end, err := boltfile.End(m.path)
	testutil.OK(f, err)
	good = good[:end]
	used := len(bytes.TrimRight(good, "\x00")) // used is the file's length without its trailing unused pages.
	f.Add(0, uint32(0))
	f.Add(4096+8, uint32(1))
	f.Add(used-3, uint32(0xffff))
	target := filepath.Join(f.TempDir(), "changed.db")
	f.Fuzz(func(t *testing.T, where int, change uint32) {
		b := bytes.Clone(good)
		for i := range 4 {
			b[(uint(where)+uint(i))%uint(used)] ^= byte(change >> (8 * i))
		}
		testutil.OK(t, os.WriteFile(target, b, 0o600))
		c, _, err := read(target)
		if err != nil {
			if !errors.Is(err, boltfile.ErrDamaged) && !errors.Is(err, ErrForeign) {
				t.Errorf("at %d: %v", where, err)
			}
			return
		}
		if c.len() > 2 || c.plain() > c.len() || c.applied > 1 && change != 0 {
			t.Errorf("at %d: %d sessions, applied index %d", where, c.len(), c.applied)
		}
	})
}
