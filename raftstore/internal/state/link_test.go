package state

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// TestLinkedStateFile checks that a compaction and a snapshot replace the target of a symbolic link, and not the link.
func TestLinkedStateFile(t *testing.T) {
	link, target := filepath.Join(t.TempDir(), "state.db"), filepath.Join(t.TempDir(), "target")
	testutil.OK(t, os.Symlink(target, link))
	m := openAt(t, link, manualFlush)
	checkTarget := func(gone, kept string) {
		t.Helper()
		if _, err := os.Readlink(link); err != nil {
			t.Fatalf("the link was replaced: %v", err)
		}
		file, err := os.ReadFile(target)
		testutil.OK(t, err)
		if bytes.Contains(file, []byte(gone)) || !bytes.Contains(file, []byte(kept)) {
			t.Errorf("the target has the session %q, or lacks %q", gone, kept)
		}
	}
	applyNext(t, m, at(1), addOp("removed", 1000, "data"), addOp("own", 1000, "data"))
	flush(t, m)
	applyNext(t, m, at(1), removeOp("removed"))
	compact(t, m)
	checkTarget("removed", "own")

	leader := newMachine(t, manualFlush)
	applyNext(t, leader, at(1), addOp("received", 1000, "data"))
	received := filepath.Join(filepath.Dir(link), "received.db")
	testutil.OK(t, os.WriteFile(received, snapshotBytes(t, leader), 0o600))

	// The link may lead to another file system, so the snapshot is copied. A failure to copy it changes nothing.
	testutil.OK(t, os.Mkdir(target+boltfile.CopySuffix, 0o700))
	if err := m.Install(received); err == nil || !have(t, m, "own") {
		t.Fatalf("the snapshot was installed without a copy: %v", err)
	}
	testutil.OK(t, m.Install(received))
	checkTarget("own", "received")
	if dump(t, m) != dump(t, leader) {
		t.Error("the state differs from the snapshot's")
	}
}
