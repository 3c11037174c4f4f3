package cluster_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// failsOnce is a Raft log in which one write fails.
type failsOnce struct {
	raftlog.Files
	countdown *atomic.Int32 // The write that decrements countdown to 0 fails.
}

func (f failsOnce) StoreLogs(es []*raft.Log) error {
	if f.countdown.Add(-1) == 0 {
		return syscall.ENOSPC
	}
	return f.Files.StoreLogs(es)
}

func (f failsOnce) Set(key, value []byte) error {
	if f.countdown.Add(-1) == 0 {
		return syscall.ENOSPC
	}
	return f.Files.Set(key, value)
}

// TestFailedWriteEndsTheFirstStart fails each of a standalone node's first writes to its Raft log in turn, up to its
// election. The node must stop with that error, and work at its next start.
func TestFailedWriteEndsTheFirstStart(t *testing.T) {
	const writes = 7
	for _, peer := range []string{"", "127.0.0.1:7001"} {
		for failing := int32(1); failing <= writes; failing++ {
			testutil.RunBubble(t, fmt.Sprintf("peer %q, write %d", peer, failing), func(t *testing.T) {
				cfg := raftstore.Config{Dir: t.TempDir(), Name: "n1", Peer: peer, Network: testutil.NetworkOf(t),
					DiskReserve: -1}
				var countdown atomic.Int32
				countdown.Store(failing)
				testhook.Tune(&cfg).Hooks.LogFiles = func(path string, opts raftlog.Options) (raftlog.Files, error) {
					files, err := raftlog.OpenFiles(path, opts)
					return failsOnce{files, &countdown}, err
				}
				var err error
				testutil.Returns(t, "the node stops", func() { err = runUntilStopped(cfg) })
				if !errors.Is(err, syscall.ENOSPC) {
					t.Fatalf("the node has stopped with %v, want ENOSPC", err)
				}

				s, err := raftstore.Open(cfg)
				testutil.OK(t, err)
				defer s.Close()
				rafttest.Add(t, s, 1)
			})
		}
	}
}

// runUntilStopped opens a store, and returns the reason why it could not start or has stopped by itself.
func runUntilStopped(cfg raftstore.Config) error {
	s, err := raftstore.Open(cfg)
	if err != nil {
		return err
	}
	defer s.Close()
	<-s.Done()
	return s.Err()
}
