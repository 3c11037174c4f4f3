package raftstore_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// TestCloseEndsCompactOnHungDisk checks that Close interrupts a Compact that is waiting for Raft while a disk write
// hangs.
func TestCloseEndsCompactOnHungDisk(t *testing.T) {
	testutil.Bubble(t, testCloseEndsCompactOnHungDisk)
}

func testCloseEndsCompactOnHungDisk(t *testing.T) {
	cfg := raftstore.Config{Dir: t.TempDir(), Name: "n1"}
	rafttest.WatchDisk(&cfg)
	s, err := raftstore.Open(cfg)
	testutil.OK(t, err)
	testutil.Eventually(t, "the node leads", func() bool { return rafttest.Leads(s) })
	release := make(chan struct{})
	disk := rafttest.OnDiskWrite(s, func() error { <-release; return nil })
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go s.Add(ctx, []byte("id"), []byte("data"), time.Hour)
	<-disk.Reached()

	before, err := os.Stat(filepath.Join(cfg.Dir, datadir.StateFile))
	testutil.OK(t, err)
	compacted := make(chan error, 1)
	go func() {
		_, err := s.Compact(ctx)
		compacted <- err
	}()
	testutil.Eventually(t, "Compact has replaced the state file", func() bool {
		now, err := os.Stat(filepath.Join(cfg.Dir, datadir.StateFile))
		return err == nil && !os.SameFile(before, now) // compaction replaces the state file with a new file
	})
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-compacted:
		if err == nil {
			t.Error("Compact succeeded, want an error")
		}
	case <-time.After(testutil.Timeout):
		t.Error("Close did not interrupt Compact")
	}
	close(release)
	testutil.OK(t, <-closed)
}
