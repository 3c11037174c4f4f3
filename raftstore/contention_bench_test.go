package raftstore_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// increment adds 1 to the record n in a transaction, as the Redis command INCR does.
func increment(ctx context.Context, e *keyspace.Engine, n store.Name) error {
	return e.Do(ctx, &keyspace.Txn{Names: []store.Name{n}, Writes: true, Run: func(t *keyspace.Tx) error {
		old, err := t.Get(n)
		if err != nil {
			return err
		}
		sum := 0
		if old != nil {
			sum, _ = strconv.Atoi(string(old.Value))
		}
		return t.Put(n, &wire.Record{Value: strconv.AppendInt(nil, int64(sum)+1, 10)})
	}})
}

// BenchmarkOneKey measures contention on one key that clients on all three nodes increment continuously. It reports the
// increments per second of each node, and the highest latency.
func BenchmarkOneKey(b *testing.B) {
	c := testcluster.Start(b, 3)
	c.Newest()
	leader := c.Leader()
	name := store.Name{Key: "counter"}
	var wg sync.WaitGroup
	var left, longest atomic.Int64
	left.Store(int64(b.N))
	b.ResetTimer()
	for i, n := range append([]*testcluster.Node{leader}, c.Followers()...) {
		e := keyspace.New(n.Store, 64<<20, ratelog.New(slog.New(slog.DiscardHandler)))
		var done atomic.Int64
		for range 21 {
			wg.Go(func() {
				for left.Add(-1) >= 0 {
					began := time.Now()
					testutil.OK(b, increment(context.Background(), e, name))
					done.Add(1)
					if took := int64(time.Since(began)); took > longest.Load() {
						longest.Store(took)
					}
				}
			})
		}
		defer func() { b.ReportMetric(float64(done.Load())/b.Elapsed().Seconds(), fmt.Sprintf("n%d/s", i)) }()
	}
	wg.Wait()
	b.StopTimer()
	b.ReportMetric(float64(longest.Load())/1e6, "longest-ms")
}
