package raftstore_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// TestFullFollowerForwardsFewLargeWrites counts the concurrent writes that a follower sends to the leader before the
// first of them has committed.
func TestFullFollowerForwardsFewLargeWrites(t *testing.T) {
	testutil.LargeButRaced(t)
	const writes = 40
	for _, test := range []struct {
		name                           string
		spareMiB, valueBytes, wantSent int
	}{
		{"large writes", 0, 1_000_000, 2},
		{"the largest writes", 0, 3_000_000, 1},
		{"small writes", 0, 60_000, writes},
		{"spare memory", 100, 70_000, writes},
	} {
		t.Run(test.name, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				var fsyncs []*atomic.Int64
				follower := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
					testhook.Tune(cfg).Hooks.HardMemoryLimit = int64(keymemory.Caches+test.spareMiB<<20) / 9 * 10
					fsyncs = append(fsyncs, rafttest.DelayFsync(cfg))
				}).Followers()[0].Store
				value := make([]byte, test.valueBytes)
				write := func(ctx context.Context, i int) error {
					part := wire.Part{Do: wire.DoStore, Key: fmt.Append(nil, i), Value: value}
					_, err := follower.Commit(ctx, []wire.Part{part})
					return err
				}
				testutil.OK(t, write(rafttest.Ctx(t), 0)) // This opens the follower's client session.

				for _, fsync := range fsyncs {
					fsync.Store(int64(50 * time.Millisecond))
				}
				var sent atomic.Int64
				ctx := rafttest.CtxFor(t, 50*time.Millisecond)
				rafttest.RunConcurrently(writes, func(i int) {
					w := new(resend.Write)
					if err := write(resend.With(ctx, w), i); err != wire.Disconnected {
						t.Errorf("got %v, want a timeout", err)
					}
					if !w.Unsent() {
						sent.Add(1)
					}
				})
				if got := int(sent.Load()); got != test.wantSent {
					t.Errorf("the follower sent %d writes, want %d", got, test.wantSent)
				}

				rafttest.RunConcurrently(3, func(i int) {
					if err := write(rafttest.Ctx(t), i); err != nil {
						t.Errorf("a write that had time to wait for its turn failed: %v", err)
					}
				})
			})
		})
	}
}

// TestLargeCommitWaitsForTheCollector checks that a commit waits before it is copied, and again before it is applied.
func TestLargeCommitWaitsForTheCollector(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := testcluster.Start(t, 1).Leader().Store
		part := wire.Part{Do: wire.DoStore, Key: []byte("page"), Value: make([]byte, 100_000)}
		n := testutil.Collections(1, func() {
			_, err := s.Commit(rafttest.Ctx(t), []wire.Part{part})
			testutil.OK(t, err)
		})
		if n != 2 {
			t.Errorf("got %d collections, want 2", n)
		}
	})
}
