package raftstore

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestHungIdentityWriteBlocksNothing checks that a hung write of node.json does not block Status, peers' hello
// requests, or stopping the node.
func TestHungIdentityWriteBlocksNothing(t *testing.T) {
	testutil.LargeButRaced(t)
	t.Parallel()
	s, err := Open(Config{Dir: t.TempDir(), Name: "n1"})
	testutil.OK(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	testutil.OK(t, s.Add(ctx, []byte("id"), []byte("data"), time.Hour))
	pipe := filepath.Join(s.cfg.Dir, datadir.IdentityFile+".new")
	begun, remembered := make(chan struct{}), make(chan error, 1)
	go func() {
		// This write of node.json hangs, because its temporary file is a FIFO without a reader.
		remembered <- s.dir.Change(func(*datadir.Identity) {
			// Create the FIFO inside the callback, so that no other write of node.json can open it first.
			if err := unix.Mkfifo(pipe, 0o600); err != nil {
				t.Error(err)
			}
			close(begun)
		})
	}()
	<-begun
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Status()
		s.node.Load().member.HandleRequest(ctx, "", peerrpc.OpHello, nil)
		s.end(ErrDisk)
		<-s.Done()
		if err := s.Err(); err != ErrDisk {
			t.Errorf("the node stopped with %v", err)
		}
	}()
	select {
	case <-done:
	case <-ctx.Done():
		t.Error("the node blocked on the write of node.json")
	}
	f, err := os.Open(pipe)
	testutil.OK(t, err)
	defer f.Close() // Keep the FIFO open until the end, because the node may write node.json again.
	<-remembered
	<-done
	s.Close()
}
