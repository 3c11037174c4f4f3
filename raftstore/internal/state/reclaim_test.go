package state

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// hardLink returns a hard link to m's state file, through which a test can inspect the file after it has been replaced.
func hardLink(t *testing.T, m *Machine) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "old.db")
	testutil.OK(t, os.Link(m.path, path))
	return path
}

func sizeOf(t *testing.T, path string) int64 {
	t.Helper()
	fi, err := os.Stat(path)
	testutil.OK(t, err)
	return fi.Size()
}

// TestCompactReclaimsSpace checks that when Compact returns, the old file's disk space has been released and another
// compaction can start.
func TestCompactReclaimsSpace(t *testing.T) {
	m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
	for range 3 {
		old := hardLink(t, m)
		compact(t, m)
		if n := sizeOf(t, old); n != 0 {
			t.Errorf("%d bytes are left", n)
		}
	}
}

// TestReclaimWaitsForStreams checks that a compaction keeps the old state file for as long as a snapshot stream reads
// it. Compact must return without waiting for the stream. Once the stream ends, the old file must be truncated
// gradually, even if Compact's context has been canceled. If the compaction itself was stopped, the file must only be
// closed.
func TestReclaimWaitsForStreams(t *testing.T) {
	for _, ended := range []bool{false, true} {
		m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
		_, r, err := m.Stream()
		testutil.OK(t, err)
		old := hardLink(t, m)
		ctx, cancel := context.WithCancel(t.Context())
		if _, _, err := m.Compact(ctx); err != nil {
			t.Fatal(err)
		}
		cancel()
		if sizeOf(t, old) == 0 {
			t.Error("the file is empty while it is read")
		}
		m.mu.Lock()
		c := m.compacting
		m.mu.Unlock()
		if ended {
			c.cancel() // stop the compaction in the same way as stopCompacting
		}
		r.Close()
		<-c.done
		if (sizeOf(t, old) == 0) == ended {
			t.Errorf("ended: %v; %d bytes are left", ended, sizeOf(t, old))
		}
		testutil.OK(t, m.Close())
	}
}

// TestCancelDuringReclaim checks that canceling a compaction after the file swap keeps the new file, and closes the old
// file without truncating it gradually.
func TestCancelDuringReclaim(t *testing.T) {
	m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
	want := dump(t, m)
	old := hardLink(t, m)
	own, abort := context.WithCancelCause(t.Context())
	c := &compaction{m: m, path: m.path + boltfile.CopySuffix, abort: abort, done: make(chan struct{})}
	testutil.OK(t, errors.Join(c.begin(), c.run(own)))
	c.cancel()
	c.retire(own, nil)
	if sizeOf(t, old) == 0 {
		t.Error("the old file was truncated despite the cancellation")
	}
	if got := dump(t, m); got != want {
		t.Error("compaction changed the state")
	}
}
