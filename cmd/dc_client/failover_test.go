package main

import (
	"context"
	"path/filepath"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestWritesOutliveTheirServer kills the server that the proxy is using while writes are in flight. It checks that
// every write is applied exactly once.
func TestWritesOutliveTheirServer(t *testing.T) {
	t.Parallel()
	testutil.Large(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	redis := endpoint{"proxy", true, filepath.Join(testutil.ShortDir(t), "redis")}
	f := newFarm(t, ctx, "-redis", "UNIX:"+redis.path)
	load, count := startWorkload(t, ctx, f.path), newCounter(t)
	run, stop := context.WithCancel(ctx)
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() { count.runClient(&textClient{ctx: run, endpoint: redis}) })
	}
	for range 2 {
		load.waitForProgress()
		count.waitForProgress()
		victim := f.used
		victim.Kill()
		load.waitForProgress()
		count.waitForProgress()
		testutil.OK(t, victim.Start())
		testutil.Eventually(t, "three servers ready", f.allReady)
	}
	stop()
	callers.Wait()
	load.stopAndVerify(ctx)
	count.check(&textClient{ctx: ctx, endpoint: redis})
	if n, m := load.unknown.Load(), count.unknown; n > 0 || m > 0 {
		t.Errorf("%d of %d ADDs and %d of %d INCRs had unknown outcomes", n, len(load.acked), m, len(count.acked))
	}
}
