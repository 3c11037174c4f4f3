package loadtest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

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
