package raftlog

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFailedRewriteIsReported checks that PurgeDeleted fails if it cannot write its copy, and that the log stays in
// use.
func TestFailedRewriteIsReported(t *testing.T) {
	l, failures := openWithEntries(t, t.TempDir(), Bolt)
	var err error
	testutil.FailCall(t, testutil.FileCall{Name: "pwrite", File: "raft.db.compact"}, 1, unix.ENOSPC, func() {
		_, err = l.PurgeDeleted()
	})
	if !errors.Is(err, unix.ENOSPC) || *failures > 0 {
		t.Errorf("the purge has returned %v, and has stopped the node %d times", err, *failures)
	}
	testutil.OK(t, l.StoreLogs(entries(11, 11)))
}
