package raftstore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// TestPurgeRightAfterAnExpiry checks that Purge erases a session that has expired, but that the leader has not removed
// yet.
func TestPurgeRightAfterAnExpiry(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startPurgeCluster(t, 1)
		n := c.Leader()
		deleteUser(t, n)
		testutil.OK(t, n.Add(rafttest.Ctx(t), []byte(erasedUser), []byte(erasedUser), time.Minute))
		flushStateFiles(t, c)
		rafttest.SimulateIdle(n.Store, 2*time.Minute)
		if n.Len() == 0 {
			t.Fatal("ineffective test: the session was removed before the purge")
		}
		wantPurged(t, n)
	})
}

// TestPurgeOfALogThatStaysTooLong checks that Purge fails if none of its attempts can rewrite the Raft log.
func TestPurgeOfALogThatStaysTooLong(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := startPurgeCluster(t, 1, func(cfg *raftstore.Config) { cfg.RaftLog = raftstore.LogWAL }).Leader()
		deleteUser(t, n)
		// The length of a WAL is measured in segment files. No trim removes these files.
		for i := range 4 {
			name := fmt.Sprintf("%020d-%016x.wal", 1_000_000+i, 0xff00+i)
			testutil.OK(t, os.WriteFile(filepath.Join(n.Config.Dir, "wal", name), nil, 0o600))
		}
		_, err := n.Purge(t.Context())
		wantPurgeError(t, err, raftstore.ErrBusy, "too large to rewrite while in use; retry under less load")
	})
}
