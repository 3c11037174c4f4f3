package state

import (
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// TestDigest checks that machines that applied the same entries have the same digest, also after a clean restart or a
// crash and replay.
func TestDigest(t *testing.T) {
	entries := [][]byte{
		encode(entry.Header{Stamp: 1000}, addOp("a", 5000, "1"), addOp("b", 50, "2")),
		encode(entry.Header{Stamp: 1100}, addOp("c", 5000, "3"), removeOp("a")),
	}
	apply := func(m *Machine) uint64 {
		for i, e := range entries {
			if _, err := m.Apply(uint64(i+1), 1, e); err != nil {
				t.Fatal(err)
			}
		}
		applied, digest := m.Digest()
		if applied != 2 {
			t.Fatalf("applied is %d", applied)
		}
		return digest
	}
	want := apply(newMachine(t, manualFlush))
	path := filepath.Join(t.TempDir(), "state.db")
	for i, end := range []func(*Machine) error{(*Machine).CloseWithoutFlush, (*Machine).Close, (*Machine).Close} {
		m := openAt(t, path, manualFlush)
		if applied, _ := m.Applied(); applied != []uint64{0, 0, 2}[i] {
			t.Errorf("start %d: %d entries are in the file", i, applied)
		}
		if got := apply(m); got != want {
			t.Errorf("start %d: digest %x, want %x", i, got, want)
		}
		testutil.OK(t, end(m))
	}
	m := newMachine(t, manualFlush)
	apply(m)
	m.Apply(3, 1, encode(entry.Header{Stamp: 1200}, removeOp("c")))
	if _, got := m.Digest(); got == want {
		t.Error("a different state has the same digest")
	}
}
