package state

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestOldFileStaysWhenNameIsUncertain checks that if the directory fsync fails after compaction, Compact returns an
// error and leaves the old file intact, because a crash could bring it back.
func TestOldFileStaysWhenNameIsUncertain(t *testing.T) {
	m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
	old := hardLink(t, m) // keep a link to the old state file, which a crash could bring back
	before := sizeOf(t, old)

	// Make the directory fsync fail by running out of file descriptors. Allow only two more: one for the compacted copy
	// and one for the old state file.
	var next [3]int
	for i := range next {
		fd, err := syscall.Dup(1)
		testutil.OK(t, err)
		next[i] = fd
	}
	for _, fd := range next {
		syscall.Close(fd)
	}
	var limit syscall.Rlimit
	testutil.OK(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	few := limit
	setRlimitField(&few.Cur, int64(next[2]))
	testutil.OK(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few))
	_, _, err := m.Compact(t.Context())
	testutil.OK(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	m.mu.Lock()
	failed := m.err
	m.mu.Unlock()
	if err == nil || failed == nil {
		t.Errorf("Compact: %v; the machine: %v", err, failed)
	}
	if n := sizeOf(t, old); n != before {
		t.Errorf("the old file has %d bytes of %d", n, before)
	}
}
