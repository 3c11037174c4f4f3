package state

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"unicode"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// TestSnapshotOfOtherHistory checks which snapshots a machine refuses. Each letter of a log is one entry, whose term is
// the letter's position in the alphabet. An upper-case letter is a different entry of the same term.
func TestSnapshotOfOtherHistory(t *testing.T) {
	applied := func(log string) *Machine {
		m := newMachine(t, manualFlush)
		for i, letter := range log {
			data := encode(entry.Header{Stamp: uint64(letter), Version: level.RunningHash})
			_, err := m.Apply(uint64(i+1), uint64(unicode.ToLower(letter)-'a'+1), data)
			testutil.OK(t, err)
		}
		return m
	}
	for _, c := range []struct {
		name, own, snapshot string
		want                error
	}{
		{"this node is empty", "", "aabb", nil},
		{"the term continues", "aabb", "aabbb", nil},
		{"the term ends with this node's last entry", "aabb", "aabbc", nil},
		{"the snapshot ends before the term", "aabb", "aa", nil},
		{"the term ends before this node's last entry", "aabb", "aabcc", ErrOtherHistory},
		{"the term is missing", "aabb", "aaccc", ErrOtherHistory},
		{"the term begins at another index", "aabb", "aaabb", ErrOtherHistory},
		{"the term begins with another entry", "aabb", "aaBbb", ErrOtherHistory},
		{"an earlier entry differs", "aabb", "aAbbb", ErrOtherHistory},
	} {
		path := filepath.Join(t.TempDir(), "received")
		testutil.OK(t, os.WriteFile(path, snapshotBytes(t, applied(c.snapshot)), 0o600))
		if err := reopen(t, applied(c.own)).Check(path, 1); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}
