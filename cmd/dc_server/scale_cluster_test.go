package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire"
)

const (
	scaleData = 1024
	// scaleClients is the number of concurrent clients that generate the benchmark's load.
	scaleClients = 64
	scaleTimeout = 24 * time.Hour // scaleTimeout is the TTL of the preloaded sessions.
	// addTimeout is the TTL of the sessions that the benchmark adds during a measurement. It is short, so that those
	// sessions expire quickly and the store barely grows.
	addTimeout = time.Second
)

// A benchCluster is a standalone node or a cluster under benchmark, together with the load generator that preloaded its
// sessions.
type benchCluster struct {
	servers procs.Cluster
	load    *loadtest.Bench
}

// A loadSpec describes the request mix and rate of a benchmark load. Each client sends one request at a time on a
// persistent connection.
type loadSpec struct {
	adds int     // adds is the percentage of requests that are ADDs. The rest are GETs.
	rate float64 // rate is the total number of requests per second, or 0 for as fast as possible.
}

// A loadResult holds the client statistics and the servers' resource usage for one benchmark run.
type loadResult struct {
	*loadtest.Result
	cpu    time.Duration // cpu is the CPU time used by all servers together.
	faults int64         // faults is the number of major page faults of all servers together.
}

// perRequest returns sum divided by the number of successful requests.
func (o *loadResult) perRequest(sum int64) float64 {
	return float64(sum) / float64(max(1, o.Total.Good))
}

// refused returns the number of requests that failed with DISCONNECTED.
func (o *loadResult) refused() uint64 { return o.Errors[wire.Disconnected.Name()] }

// p99 returns the 99th percentile latency of the operation op in milliseconds, or 0 if the benchmark sent no such
// requests.
func (o *loadResult) p99(op wire.Op) float64 {
	for _, r := range o.Ops {
		if r.Op == op.String() {
			return r.Latency.P99 / 1e3
		}
	}
	return 0
}

func (f *benchCluster) addresses() (list []wire.Address) {
	for _, s := range f.servers {
		list = append(list, s.Listen)
	}
	return list
}

// fill creates the load generator and preloads the given number of sessions, spreading the writes over the nodes.
func (f *benchCluster) fill(ctx context.Context, sessions int) (err error) {
	f.load, err = loadtest.NewBench(ctx, loadtest.BenchConfig{
		Addresses: f.addresses(), Workers: scaleClients, Pipeline: 1, Persistent: true, Duration: scaleTimeout,
		Mix: loadtest.Mix{wire.OpGet: 1}, DataMin: scaleData, DataMax: scaleData, Sessions: sessions,
		Timeout: addTimeout, PreloadTimeout: scaleTimeout, RequestTimeout: 30 * time.Second,
	})
	return err
}

// runLoad sends the workload k to all nodes until the given callback returns.
func (f *benchCluster) runLoad(ctx context.Context, k loadSpec, other func()) (*loadResult, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.load.Mix = loadtest.Mix{wire.OpAdd: k.adds, wire.OpGet: 100 - k.adds}
	f.load.Rate, f.load.Open = k.rate, nil
	if k.rate > 0 {
		f.load.Open = loadtest.Servers(f.addresses())
	}
	go func() {
		other()
		cancel()
	}()
	before := f.usage()
	r, err := f.load.Run(ctx)
	after := f.usage()
	return &loadResult{r, after.CPU - before.CPU, after.Faults - before.Faults}, err
}

// settle waits until every node holds only the preloaded sessions and has flushed them to its state file.
func (f *benchCluster) settle(ctx context.Context) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for i := 0; i < len(f.servers); {
		st, err := f.servers[i].Status(ctx)
		if err == nil && st.Sessions == f.load.Sessions && st.Flushed >= st.Applied {
			i++
			continue
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s has not settled with %d sessions: %+v, %v",
				f.servers[i].Name, f.load.Sessions, st, err)
		case <-tick.C:
		}
	}
	return nil
}

// usage returns the total CPU time and major page faults of the running servers.
func (f *benchCluster) usage() (sum procs.Usage) {
	for _, s := range f.servers {
		if u, err := s.Usage(); err == nil {
			sum.CPU += u.CPU
			sum.Faults += u.Faults
		}
	}
	return sum
}

// warm reads the files that match pattern in every node's data directory, to load them into the page cache. This keeps
// the measurements independent of other memory pressure on the machine.
func (f *benchCluster) warm(pattern string) error {
	for _, s := range f.servers {
		files, err := filepath.Glob(filepath.Join(s.Dir, pattern))
		if err != nil {
			return err
		}
		for _, name := range files {
			if err := readAll(name); err != nil {
				return err
			}
		}
	}
	return nil
}

func readAll(name string) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.Copy(io.Discard, file)
	return err
}
