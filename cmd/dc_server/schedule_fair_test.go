package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/routing/remote"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

const (
	smallClients     = 64 // smallClients is the number of clients that read and write small values.
	fairnessDuration = 10 * time.Second
	// maxSmallLatency is the highest acceptable 99th percentile latency for writing a small value and reading it back.
	maxSmallLatency = time.Second
)

// A backgroundLoad runs a heavy workload until ctx is done, and returns the number of operations that it completed.
type backgroundLoad func(t *testing.T, ctx context.Context, servers daemons.Cluster, ask []store.Records) int

// TestSchedulesFairness checks that clients with small values see no errors and low latency during heavy background
// loads, and that the background loads make progress too. It runs both directly and through a proxy.
func TestSchedulesFairness(t *testing.T) {
	if os.Getenv(scheduleCount) == "" {
		t.Skipf("%s is not set; make soak sets it", scheduleCount)
	}
	for name, others := range map[string]backgroundLoad{
		"large writes": largeWrites, "large reads": largeReads, "a restore": restores, "a join": joins,
		"a deep pipeline": deepPipeline,
	} {
		for _, through := range []string{"directly", "through a proxy"} {
			t.Run(name+" "+through, func(t *testing.T) {
				ctx, servers := startCluster(t)
				ask := connectStores(t, servers, through == "directly")
				theirs := ask
				// Do not let the heavy background load share connections with the measured clients.
				if through == "directly" {
					theirs = connectStores(t, servers, true)
				}
				checkFairness(t, ctx, ask, func(ctx context.Context) int { return others(t, ctx, servers, theirs) })
			})
		}
	}
}

// connectStores returns clients for the cluster. If the parameter directly is true, it returns one client per node.
// Otherwise it returns a single proxy for all nodes.
func connectStores(t *testing.T, servers daemons.Cluster, directly bool) (all []store.Records) {
	if directly {
		for _, s := range servers {
			c, err := client.Dial(s.Listen.String())
			testutil.OK(t, err)
			t.Cleanup(func() { c.Close() })
			all = append(all, c)
		}
		return all
	}
	var cfg proxy.Config
	for _, s := range servers {
		cfg.Servers = append(cfg.Servers, proxy.At(s.Listen))
	}
	p, err := proxy.New(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { p.Close() })
	testutil.Until(t, func() error {
		_, err := p.Load(t.Context(), []byte("none"), true)
		if err == wire.NotOK {
			return nil
		}
		return err
	})
	return []store.Records{p}
}

func checkFairness(t *testing.T, ctx context.Context, ask []store.Records, others func(context.Context) int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	writeFiller(t, ctx, ask)
	took := make([][]time.Duration, smallClients)
	var wg sync.WaitGroup
	for i := range took {
		wg.Go(func() {
			for began, n := time.Now(), 0; time.Since(began) < fairnessDuration; n++ {
				<-time.After(time.Duration(i%20+10) * time.Millisecond)
				key, sent := fmt.Appendf(nil, "small %d %d", i, n%50), time.Now()
				_, err := ask[i%len(ask)].Put(ctx, key, wire.Record{Value: key, Timeout: time.Hour}, wire.Condition{})
				if err == nil {
					_, err = ask[i%len(ask)].Load(ctx, key, true)
				}
				// NotOK means that the key is missing. A concurrent restore may have deleted it.
				if err != nil && err != wire.NotOK {
					t.Errorf("request %d of client %d, after %v: %v", n, i, time.Since(sent), err)
				}
				took[i] = append(took[i], time.Since(sent))
			}
		})
	}
	go func() {
		wg.Wait()
		cancel()
	}()
	n := others(ctx)
	wg.Wait()
	all := slices.Concat(took...)
	slices.Sort(all)
	median, most := all[len(all)/2], all[len(all)*99/100]
	t.Logf("%d small writes and reads: median %v, 99%% within %v; beside %d", len(all), median, most, n)
	if most > maxSmallLatency || n == 0 {
		t.Errorf("want p99 of small requests below %v, and progress in the background load", maxSmallLatency)
	}
}

// repeatConcurrently starts one goroutine per client, and each calls the given function in a loop until ctx is done. It
// returns the number of successful calls.
func repeatConcurrently(ctx context.Context, clients int, do func(client, n int) error) int {
	done := make([]int, clients)
	var wg sync.WaitGroup
	for i := range done {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if do(i, n) == nil {
					done[i]++
				}
			}
		})
	}
	wg.Wait()
	sum := 0
	for _, n := range done {
		sum += n
	}
	return sum
}

func largeWrites(_ *testing.T, ctx context.Context, _ daemons.Cluster, ask []store.Records) int {
	r := wire.Record{Value: make([]byte, wire.MaxValue), Timeout: time.Hour}
	return repeatConcurrently(ctx, 24, func(i, n int) error {
		_, err := ask[i%len(ask)].Put(ctx, fmt.Appendf(nil, "large %d %d", i, n%4), r, wire.Condition{})
		return err
	})
}

func largeReads(t *testing.T, ctx context.Context, _ daemons.Cluster, ask []store.Records) int {
	r := wire.Record{Value: make([]byte, wire.MaxValue), Timeout: time.Hour}
	_, err := ask[0].Put(ctx, []byte("large"), r, wire.Condition{})
	testutil.OK(t, err)
	return repeatConcurrently(ctx, 24, func(i, _ int) error {
		_, err := ask[i%len(ask)].Load(ctx, []byte("large"), true)
		return err
	})
}

// writeFiller writes about 100 MB of values, which is more than the Raft log retains.
func writeFiller(t *testing.T, ctx context.Context, ask []store.Records) {
	r := wire.Record{Value: make([]byte, 16<<10), Timeout: time.Hour}
	var wg sync.WaitGroup
	for i := range 16 {
		wg.Go(func() {
			for n := range 400 {
				_, err := ask[i%len(ask)].Put(ctx, fmt.Appendf(nil, "filler %d %d", i, n), r, wire.Condition{})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

func restores(t *testing.T, ctx context.Context, servers daemons.Cluster, _ []store.Records) int {
	from, err := adminClient(t, servers[0]).Backup(ctx)
	testutil.OK(t, err)
	backup, err := io.ReadAll(from)
	testutil.OK(t, err)
	return repeatConcurrently(ctx, 1, func(int, int) error {
		_, err := adminClient(t, servers[1]).Restore(context.WithoutCancel(ctx), bytes.NewReader(backup), true)
		return err
	})
}

func joins(t *testing.T, ctx context.Context, servers daemons.Cluster, _ []store.Records) int {
	s, err := daemons.NewServer(processConfig(t), "n4")
	testutil.OK(t, err)
	s.Flags("-peer", s.Peer, "-join", servers[0].Peer)
	testutil.OK(t, adminClient(t, servers[0]).Grant(ctx, s.Name))
	startAll(t, daemons.Cluster{s})
	testutil.Until(t, func() error {
		st, err := s.Status(t.Context())
		if err == nil && !st.Voter {
			err = notHealthyError(s.Name)
		}
		return err
	})
	<-ctx.Done()
	return 1
}

// deepPipeline is a background load that keeps thousands of requests in flight on one connection.
func deepPipeline(t *testing.T, ctx context.Context, servers daemons.Cluster, _ []store.Records) int {
	nc, err := servers[0].Listen.Dial(ctx)
	testutil.OK(t, err)
	c := client.NewConn(nc, client.ConnConfig{MaxInFlight: 1 << 13})
	defer c.Close()
	value := strings.Repeat("x", 1000)
	return repeatConcurrently(ctx, 1<<13, func(i, n int) error {
		key := fmt.Appendf(nil, "deep %d %d", i, n%4)
		op, payload, err := remote.Encode(nil, &store.Request{Op: store.Put, ID: key, Data: []byte(value),
			Timeout: time.Hour})
		testutil.OK(t, err)
		answer, err := c.Do(ctx, op, payload)
		if err != nil {
			return err
		}
		if result, err := remote.Decode(op, answer); err != nil || result.Err != nil {
			return errors.Join(err, result.Err)
		}
		return nil
	})
}
