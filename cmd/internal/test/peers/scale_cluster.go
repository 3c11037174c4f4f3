package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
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

// A benchCluster is a standalone node or a cluster, together with the load generator that preloaded its sessions.
type benchCluster struct {
	*system
	column string
	load   *loadtest.Bench
}

// A loadSpec describes the request mix and rate of a benchmark load. Each client sends one request at a time on a
// persistent connection.
type loadSpec struct {
	adds int     // adds is the percentage of requests that are ADDs. The rest are GETs.
	rate float64 // rate is the total number of requests per second, or 0 for as fast as possible.
}

// refusedIn returns the number of requests that failed with DISCONNECTED.
func refusedIn(r *loadtest.Result) uint64 { return r.Errors[wire.Disconnected.Name()] }

func (f *benchCluster) addresses() (list []wire.Address) {
	for _, n := range f.nodes {
		list = append(list, n.Listen)
	}
	return list
}

// fill creates the load generator and preloads the given number of sessions, spreading the writes over the nodes.
func (f *benchCluster) fill(sessions int) {
	var err error
	f.load, err = loadtest.NewBench(f.ctx, loadtest.BenchConfig{
		Addresses: f.addresses(), Workers: scaleClients, Pipeline: 1, Persistent: true, Duration: scaleTimeout,
		Mix: getMix, DataMin: scaleData, DataMax: scaleData, Sessions: sessions,
		Timeout: addTimeout, PreloadTimeout: scaleTimeout, RequestTimeout: 30 * time.Second,
	})
	f.check(err)
}

// loadDuring sends the load k to all nodes while it calls other.
func (f *benchCluster) loadDuring(k loadSpec, other func()) *loadtest.Result {
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.load.Mix = loadtest.Mix{wire.OpAdd: k.adds, wire.OpGet: 100 - k.adds}
	f.load.Rate, f.load.Open = k.rate, nil
	if k.rate > 0 {
		f.load.Open = loadtest.Servers(f.addresses())
	}
	failed := make(chan error, 1)
	var result *loadtest.Result
	go func() {
		var err error
		result, err = f.load.Run(ctx)
		failed <- err
	}()
	other()
	cancel()
	f.check(<-failed)
	return result
}

// runLoad is like loadDuring, but ends the benchmark if a response is wrong.
func (f *benchCluster) runLoad(k loadSpec, other func()) *loadtest.Result {
	r := f.loadDuring(k, other)
	if n := refusedIn(r); n > 0 {
		f.logf("%d requests failed with DISCONNECTED", n)
	}
	if r.Total.Missed > 0 || r.Total.Errors > refusedIn(r) {
		f.check(fmt.Errorf("%d sessions were missing; errors: %v", r.Total.Missed, r.Errors))
	}
	return r
}

// warmUp prepares f for a measurement with the load k.
func (f *benchCluster) warmUp(k loadSpec) {
	f.cacheFiles("state.db")
	f.loadDuring(k, func() { f.sleep(ramp) })
}

// settle waits until every node holds only the preloaded sessions and has flushed them to its state file.
func (f *benchCluster) settle() {
	for _, n := range f.nodes {
		for ; ; f.sleep(50 * time.Millisecond) {
			f.check(n.Died())
			if st, err := n.Status(f.ctx); err == nil && st.Sessions == f.load.Sessions && st.Flushed >= st.Applied {
				break
			}
		}
	}
}

// faults returns the total number of major page faults of the nodes.
func (f *benchCluster) faults() (total int64) {
	for _, p := range f.servers {
		total += f.usageOf(p).Faults
	}
	return total
}

// follower returns a node that is not the leader, or the only node.
func (f *benchCluster) follower() *daemons.Server {
	leader := f.leader()
	return append(f.nodes.Without(leader), leader)[0]
}

// cacheFiles reads the files that match pattern in every node's data directory, to load them into the page cache. This
// keeps the measurements independent of other memory pressure on the machine.
func (f *benchCluster) cacheFiles(pattern string) {
	for _, n := range f.nodes {
		names, err := filepath.Glob(filepath.Join(n.Dir, pattern))
		f.check(err)
		for _, name := range names {
			file, err := os.Open(name)
			f.check(err)
			_, err = io.Copy(io.Discard, file)
			f.check(errors.Join(err, file.Close()))
		}
	}
}
