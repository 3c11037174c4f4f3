package loadtest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

func newMemory(t *testing.T) *store.Memory {
	m := store.NewMemory(0)
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// serve runs a server for backend until the test ends or stop is called. The last argument is the listen address as
// HOST:PORT, or "" for a free port.
func serve(t *testing.T, backend store.Store, at string) (address wire.Address, stop func()) {
	t.Helper()
	if at == "" {
		free, err := procs.FreeAddresses(1) // the port stays reserved while the server is stopped
		testutil.OK(t, err)
		at = free[0]
	}
	s, err := server.New(server.Config{Store: backend})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp", at)
	testutil.Serve(t, l, s)
	return testutil.At(t, l), func() { _ = s.Close() }
}

// runBenchUntil runs a benchmark until enough returns true for its intermediate result, and returns the final result.
// It ignores cfg.Duration.
func runBenchUntil(t *testing.T, cfg BenchConfig, enough func(*Result) bool) *Result {
	t.Helper()
	cfg.Duration = time.Hour
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = testutil.Timeout
	}
	b, err := NewBench(t.Context(), cfg)
	testutil.OK(t, err)
	b.resetRecorders()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var watch sync.WaitGroup
	defer watch.Wait()
	watch.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			<-tick.C
			var r Result
			if r.fill(b.recorders, time.Second); enough(&r) {
				cancel()
			}
		}
	})
	r, err := b.measure(ctx)
	testutil.OK(t, err)
	return r
}

// allOpsSucceeded reports whether r has successful responses for all four session operations.
func allOpsSucceeded(r *Result) bool {
	return len(r.Ops) == 4 && !slices.ContainsFunc(r.Ops, func(o OpResult) bool { return o.Good == 0 })
}
