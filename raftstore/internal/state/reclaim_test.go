package state

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// linked gives another name to a machine's file, by which it can be looked at when it is no longer the machine's.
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

// TestCompactReclaimsSpace: when Compact returns, the old file's room is free, and the next may begin.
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

// TestReclaimWaitsForStreams: while the old file is sent to another node Compact doesn't wait, and the end of its context
// changes nothing. The room is given back a little at a time, but at once when the machine is closed or its file
// replaced.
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
			c.cancel() // as stopCompacting does
		}
		r.Close()
		<-c.done
		if (sizeOf(t, old) == 0) == ended {
			t.Errorf("ended: %v; %d bytes are left", ended, sizeOf(t, old))
		}
		testutil.OK(t, m.Close())
	}
}

// TestCancelDuringReclaim: once the copy is in its place, it stays there, and the old file is closed at once.
func TestCancelDuringReclaim(t *testing.T) {
	m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
	want := dump(t, m)
	old := hardLink(t, m)
	own, cancel := context.WithCancel(t.Context())
	c := &compaction{m: m, path: m.path + compactSuffix, cancel: cancel, done: make(chan struct{})}
	testutil.OK(t, errors.Join(c.begin(), c.run(own)))
	cancel()
	c.retire(own, nil)
	if sizeOf(t, old) == 0 {
		t.Error("it was given back a little at a time")
	}
	if got := dump(t, m); got != want {
		t.Error("the state is another")
	}
}
