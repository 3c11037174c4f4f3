package raftstore

import (
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/memnet"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
)

// TestStartFailsWhileOthersConnect checks that Open returns an error, instead of hanging, if the node cannot start
// while other nodes keep opening Raft connections to it.
func TestStartFailsWhileOthersConnect(t *testing.T) {
	testutil.LargeButRaced(t)
	t.Parallel()
	cfg := Config{Dir: t.TempDir(), Name: "n1", Peer: "127.0.0.1:7001", Network: new(memnet.Network)}
	s, err := Open(cfg)
	testutil.OK(t, err)
	id := s.dir.Identity().ID()
	testutil.OK(t, s.Close())
	stranger, err := Open(Config{Dir: t.TempDir(), Name: "n1"})
	testutil.OK(t, err)
	testutil.OK(t, stranger.Close())
	testutil.CopyFile(t, filepath.Join(stranger.cfg.Dir, "raft.db"), filepath.Join(cfg.Dir, "raft.db"))

	mux, err := peernet.Listen("127.0.0.1:0", peernet.Options{Network: s.cfg.Network, Logger: s.cfg.Logger})
	testutil.OK(t, err)
	defer mux.Close()
	other := mux.Layer(peernet.Peer{ID: "n2/00000001", Address: mux.Addr().String()})
	stop := make(chan struct{})
	var callers sync.WaitGroup
	defer callers.Wait()
	defer close(stop)
	for range 8 {
		callers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				to := peernet.Peer{ID: id, Address: cfg.Peer}
				if c, err := other.Dial(raft.ServerAddress(to.String()), time.Second); err == nil {
					defer c.Close()
				}
			}
		})
	}
	for range testutil.Times(10, 50) {
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			if s, err := Open(cfg); err == nil {
				t.Error("Open succeeded, want an error")
				s.Close()
			}
		}()
		testutil.Eventually(t, "Open returns", func() bool {
			select {
			case <-ended:
				return true
			default:
				return false
			}
		})
	}
}
