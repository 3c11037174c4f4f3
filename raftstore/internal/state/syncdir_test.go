package state

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// When the directory can't be synced, a crash may leave the old file under the name: so it stays whole, and Compact
// says that something is wrong.
func TestOldFileStaysWhenNameIsUncertain(t *testing.T) {
	m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
	old := hardLink(t, m) // what such a crash would leave
	before := sizeOf(t, old)

	// Descriptors are given in order: enough for the copy and for the old file, none for the directory.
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
	few.Cur = uint64(next[2])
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
