package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/wire/store"
)

// window is the period that one point of a steady run covers.
const window = 2 * time.Second

// A steadyRun holds the results of one long measurement of one contestant.
type steadyRun struct {
	entrant entrant
	points  []point
	live    int64       // the total size of the sessions' keys and values, in bytes
	cost    processCost // the CPU time per request in the whole run
	errors  errorCounts
}

// A point holds the results of one window.
type point struct {
	rate     float64 // successful requests per second
	p99      float64 // in milliseconds; unknown if no request succeeded
	files    fileSizes
	withheld float64 // the percentage of CPU time that the hypervisor withheld
}

// runSteady measures the entrants one after the other, each in a single run without pauses.
func (b *bench) runSteady(ctx context.Context) error {
	for _, e := range b.entrants {
		err := b.withServers(ctx, e, "", func(t *participant) error { return b.measureSteady(ctx, t) })
		if err != nil {
			return err
		}
	}
	return nil
}

// measureSteady preloads the servers of t and runs the workload. It logs each point as soon as its window has ended,
// and adds the points to the results even if the run fails.
func (b *bench) measureSteady(ctx context.Context, t *participant) error {
	w := b.o.workloads[0]
	b.logf("preloading %s", t.name)
	if err := b.prepare(ctx, t, w); err != nil {
		return err
	}
	t.settle()
	clients, err := t.connect(w.workers)
	if err != nil {
		return err
	}
	defer closeAll(clients)
	lb := t.loads[w.dataset()]
	run := &steadyRun{entrant: t.entrant, cost: unknownCost,
		live: int64(lb.Sessions) * int64(2*idLen+lb.DataMax+stampLen)}
	b.steady = append(b.steady, run)
	times := &timeline{began: time.Now(), windows: make([][]time.Duration, b.o.duration/window)}
	open := workersOf(clients, w, lb)
	lb.Open = func(i int) (store.Store, error) {
		s, err := open(i)
		return timedStore{s, times}, err
	}
	lb.Workers = w.workers
	lb.Mix = w.mix()
	lb.Duration = b.o.duration

	before, beforeErr := readCPU(t.servers, t.proxies)
	var sampling sync.WaitGroup
	sampling.Go(func() {
		machine := readMachineTime()
		for i := range times.windows {
			end := time.Duration(i+1) * window
			if !wait.For(ctx, time.Until(times.began.Add(end))) {
				return
			}
			p := times.point(i)
			now := readMachineTime()
			p.files = t.largestNode()
			p.withheld = now.since(machine).withheld()
			machine = now
			run.points = append(run.points, p)
			b.logf("  %s %4.0f s %7s/s  p99 %6s ms  files %5s MiB  withheld %2s %%", t.name, end.Seconds(),
				formatNumber(0, p.rate), formatNumber(3, p.p99), formatMiB(p.files.total), formatNumber(0, p.withheld))
		}
	})
	result, err := lb.Run(ctx)
	sampling.Wait()
	if err != nil {
		return err
	}
	run.errors = result.Errors
	if ctx.Err() != nil {
		return ctx.Err()
	}
	after, afterErr := readCPU(t.servers, t.proxies)
	if err := t.check(); err != nil {
		return err
	}
	leader, err := t.leaderIndex(ctx)
	if beforeErr == nil && afterErr == nil {
		run.cost = after.since(before).perOperation(leader, float64(result.Total.Good))
	}
	return err
}

// A timeline collects the latencies of successful requests, by the window in which each request completed.
type timeline struct {
	began   time.Time
	mu      sync.Mutex
	windows [][]time.Duration
}

// record adds a request that was sent at the given time and has just completed.
func (t *timeline) record(sent time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if i := int(now.Sub(t.began) / window); i < len(t.windows) {
		t.windows[i] = append(t.windows[i], now.Sub(sent))
	}
}

// point returns the rate and the p99 latency of the window with index i, which must have ended.
func (t *timeline) point(i int) point {
	t.mu.Lock()
	latencies := t.windows[i]
	t.mu.Unlock()
	if len(latencies) == 0 {
		return point{p99: unknown}
	}
	slices.Sort(latencies)
	return point{rate: float64(len(latencies)) / window.Seconds(),
		p99: latencies[(len(latencies)*99-1)/100].Seconds() * 1e3}
}

// A timedStore is a worker that records its successful writes in a timeline.
type timedStore struct {
	store.Store
	times *timeline
}

// Add implements store.Store.
func (s timedStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	sent := time.Now()
	err := s.Store.Add(ctx, id, data, timeout)
	if err == nil {
		s.times.record(sent)
	}
	return err
}

// fileSizes holds the sizes of one node's files, in bytes. Only distcache has a state file and a Raft log.
type fileSizes struct{ state, log, total int64 }

// largestNode returns the file sizes of the node whose files are largest.
func (f *serverGroup) largestNode() (largest fileSizes) {
	for _, p := range f.servers {
		if sizes := measureFiles(os.DirFS(filepath.Join(f.dir, p.Name))); sizes.total > largest.total {
			largest = sizes
		}
	}
	return largest
}

// measureFiles returns the sizes of the files in a data directory. It ignores errors, because the running server may
// delete a file at any time.
func measureFiles(dir fs.FS) (sizes fileSizes) {
	_ = fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			sizes.total += info.Size()
			switch {
			case path == "state.db":
				sizes.state += info.Size()
			case path == "raft.db" || filepath.Dir(path) == "wal":
				sizes.log += info.Size()
			}
		}
		return nil
	})
	return sizes
}

func formatMiB(bytes int64) string { return fmt.Sprintf("%.0f", float64(bytes)/(1<<20)) }
