package main

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

var compactCrashes = testutil.Times(3, 6)

// compactContinuously sends compaction requests to every server in a loop, ignoring failures. The returned function
// waits until at least n compactions have succeeded in total, and then stops the loops.
func compactContinuously(t *testing.T, ctx context.Context, servers daemons.Cluster) (stop func(n int)) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var done atomic.Int64
	for _, s := range servers {
		wg.Go(func() {
			a := s.Admin()
			defer a.Close()
			retry := time.NewTicker(20 * time.Millisecond)
			defer retry.Stop()
			for ctx.Err() == nil {
				if _, err := a.Compact(ctx); err == nil {
					done.Add(1)
				}
				// Pause before the next compaction request. The server may be down, or may still be closing the file
				// that the previous compaction replaced.
				select {
				case <-retry.C:
				case <-ctx.Done():
				}
			}
		})
	}
	return func(n int) {
		t.Helper()
		defer wg.Wait()
		defer cancel()
		testutil.Eventually(t, "enough compactions", func() bool { return done.Load() >= int64(n) })
	}
}

// TestKillWhileCompacting checks that no acknowledged write is lost when nodes are killed during compaction, whether
// the crash leaves the old or the new files.
func TestKillWhileCompacting(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startCluster(t)
	ledger, stop := startLoad(t, ctx, servers)
	waitAcknowledged(t, ledger, 100)
	compacted := compactContinuously(t, ctx, servers)
	for i := range compactCrashes {
		s := servers[i%len(servers)]
		s.Kill()
		waitAcknowledged(t, ledger, 100)
		testutil.OK(t, s.Start())
		waitAcknowledged(t, ledger, 100)
	}
	restartAll(t, servers)
	waitAcknowledged(t, ledger, 100)
	compacted(compactCrashes)
	stop()
	verify(t, ctx, ledger, servers...)
	c := ledger.Counts()
	t.Logf("%d acknowledged, %d removed, %d with unknown outcome", c.Added, c.Removed, c.Unknown)
}

// TestStopWhileCompacting checks that a node stops cleanly during a compaction, without having to finish it, and loses
// no acknowledged write.
func TestStopWhileCompacting(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	s, err := daemons.NewServer(processConfig(t), "one")
	testutil.OK(t, err)
	servers := daemons.Cluster{s}
	startAll(t, servers)
	ledger, stop := startLoad(t, ctx, servers)
	compacted := compactContinuously(t, ctx, servers)
	for range 3 {
		waitAcknowledged(t, ledger, 200)
		testutil.OK(t, s.Stop())
		testutil.OK(t, s.Start())
	}
	waitAcknowledged(t, ledger, 1)
	stop()
	compacted(1)
	verify(t, ctx, ledger, s)
}
