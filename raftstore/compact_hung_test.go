package raftstore

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A Compact that waits for Raft, which a disk holds up, does not keep the node from closing.
func TestCloseEndsCompactOnHungDisk(t *testing.T) {
	testutil.Bubble(t, testCloseEndsCompactOnHungDisk)
}

func testCloseEndsCompactOnHungDisk(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), Name: "n1"}
	WatchDisk(&cfg)
	s, err := Open(cfg)
	testutil.OK(t, err)
	n := s.node.Load()
	testutil.Eventually(t, "the node leads", n.Leads)
	release := make(chan struct{})
	disk := s.OnDiskWrite(func() error { <-release; return nil })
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
	testutil.Eventually(t, "Compact comes to the log", func() bool {
		now, err := os.Stat(filepath.Join(cfg.Dir, datadir.StateFile))
		return err == nil && !os.SameFile(before, now) // the state file is done
	})
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-compacted:
		if err == nil {
			t.Error("Compact did it all")
		}
	case <-time.After(testutil.Timeout):
		t.Error("Compact goes on")
	}
	close(release)
	testutil.OK(t, <-closed)
}
