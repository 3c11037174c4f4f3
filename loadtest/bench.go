package loadtest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A BenchConfig describes the load that a benchmark generates.
type BenchConfig struct {
	// Addresses lists the servers. Workers are distributed across them, and fail over to the next address when their
	// server is down.
	Addresses []wire.Address
	// Open, if not nil, returns the store to which the given worker sends requests, and Addresses is then not used.
	// [Servers] returns a suitable function. If Mix includes LOAD, STORE or ERASE, the store must implement
	// [store.Records].
	//
	// At the end of a run, each worker waits for its request in flight, but does not count it. The worker then closes
	// its store if the store implements io.Closer.
	Open func(worker int) (store.Store, error)
	// Rate limits the total number of requests per second across all workers. Zero means no limit. A limit works only
	// if the field Open is set.
	//
	// With a limit, latency is measured from when a request was scheduled, not from when it was sent. A slow response
	// thus also counts against the requests that it delayed (no coordinated omission).
	Rate float64
	// Workers is the number of workers. Each worker has one connection at a time, with Pipeline requests in flight.
	Workers, Pipeline int
	// Persistent makes workers reuse their connections. Otherwise every request opens a new connection, and Pipeline
	// must be 1.
	Persistent bool
	Duration   time.Duration
	Mix        Mix
	// DataMin and DataMax are the minimum and maximum size of a session's data, in bytes.
	DataMin, DataMax int
	// Sessions is how many entries to store before the benchmark starts, so that reads find data. They are stored as
	// sessions if Mix includes GET or HAVE. They are stored as records (Redis and memcached keys) if Mix includes LOAD,
	// STORE or ERASE.
	Sessions int
	// Timeout is the timeout of the sessions that ADD creates. PreloadTimeout is the timeout of preloaded sessions; by
	// default they outlive the benchmark.
	Timeout, PreloadTimeout time.Duration
	// RequestTimeout limits the wait for one response. The default is 5 s.
	RequestTimeout time.Duration
	// Say, if not nil, receives messages about the benchmark's preparation, before the measurement starts.
	Say func(line string)
	// Live, if not nil, is called with the latest statistics about twice per second.
	Live func(Live)
}

// These are the upper limits of Workers and Pipeline in a BenchConfig. A load generator that overloads its own machine
// produces meaningless results.
const (
	MaxWorkers  = 10_000
	MaxPipeline = 4096
)

func (c *BenchConfig) check() error {
	switch {
	case len(c.Addresses) == 0 && c.Open == nil:
		return errors.New("the benchmark has no address to connect to")
	case c.Workers < 1 || c.Workers > MaxWorkers:
		return fmt.Errorf("invalid number of workers %d: must be 1 to %d", c.Workers, MaxWorkers)
	case c.Pipeline < 1 || c.Pipeline > MaxPipeline:
		return fmt.Errorf("invalid pipeline depth %d: must be 1 to %d", c.Pipeline, MaxPipeline)
	case c.Pipeline > 1 && !c.Persistent:
		return errors.New("pipelining requires persistent connections")
	case c.Rate < 0 || c.Rate > 0 && c.Open == nil:
		return fmt.Errorf("invalid rate %v: a rate must not be negative, and requires BenchConfig.Open", c.Rate)
	case c.Duration <= 0:
		return fmt.Errorf("the benchmark duration must be positive, not %v", c.Duration)
	case (c.Mix.reads() || c.Mix.state()) && c.Sessions < 1:
		return fmt.Errorf("the operation mix needs at least 1 preloaded session or record, not %d", c.Sessions)
	case c.Timeout < 0 || c.Timeout > wire.MaxTimeout:
		return fmt.Errorf("invalid session timeout %v: must be 0 to %v", c.Timeout, wire.MaxTimeout)
	}
	return c.Mix.check()
}

// A Bench is a benchmark that is ready to run. Its configuration may be changed between runs, except for the fields
// that describe the preloaded sessions.
type Bench struct {
	BenchConfig
	up     []wire.Address // up lists the addresses that accepted a connection before the first run.
	corpus *loadgen.Corpus
	// streams counts the request generators (type stream) created so far. The count gives each generator its own range
	// of session numbers, so that no two add the same session.
	streams   int
	recorders []*recorder
	gap       loadgen.GapTracker
}

// RunBench runs a benchmark until cfg.Duration has passed or ctx is done, and returns the measurements. When a server
// fails, RunBench counts the errors and reconnects. It returns an error only if the benchmark could not start.
func RunBench(ctx context.Context, cfg BenchConfig) (*Result, error) {
	b, err := NewBench(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return b.Run(ctx)
}

// NewBench prepares a benchmark. It validates cfg, checks that a server is reachable, and preloads sessions.
func NewBench(ctx context.Context, cfg BenchConfig) (*Bench, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if cfg.RequestTimeout <= 0 {
		cfg.RequestTimeout = loadgen.DefaultRequestTimeout
	}
	c, err := loadgen.NewCorpus(cfg.DataMin, cfg.DataMax, cfg.Mix.MaxData())
	if err != nil {
		return nil, err
	}
	b := &Bench{BenchConfig: cfg, corpus: c}
	if cfg.Open == nil {
		if b.up, err = reachableAddresses(ctx, cfg.Addresses); err != nil {
			return nil, err
		}
		b.warnOfUnreachableServers()
	}
	if !cfg.Mix.reads() && !cfg.Mix.state() {
		b.Sessions = 0
	}
	if b.Sessions > 0 {
		if err := b.preload(ctx); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// warnOfUnreachableServers names the servers that did not accept a connection before the run.
func (b *Bench) warnOfUnreachableServers() {
	for _, a := range b.Addresses {
		if b.Say != nil && !slices.Contains(b.up, a) {
			b.Say(fmt.Sprintf("warning: cannot connect to %s: its workers use the other servers", a))
		}
	}
}

// Run performs one measurement, using the sessions that NewBench has preloaded.
func (b *Bench) Run(ctx context.Context) (*Result, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	b.resetRecorders()
	return b.measure(ctx)
}

// resetRecorders discards the statistics of the previous run, and creates empty recorders for the next run.
func (b *Bench) resetRecorders() {
	b.recorders = nil
	for range min(b.Workers, 2*runtime.GOMAXPROCS(0)) {
		b.recorders = append(b.recorders, newRecorder())
	}
	b.gap = loadgen.GapTracker{}
}

// start starts the workers in wg. They run until ctx is done.
func (b *Bench) start(ctx context.Context, wg *sync.WaitGroup) error {
	switch {
	case b.Open != nil:
		return b.startStoreWorkers(ctx, wg, b.Open)
	case !b.Persistent:
		return b.startStoreWorkers(ctx, wg, func(i int) (store.Store, error) { return newOneShot(b.Addresses, i), nil })
	}
	for i := range b.Workers {
		w := newPipeliner(b, i)
		wg.Go(func() { w.run(ctx) })
	}
	return nil
}

func (b *Bench) measure(ctx context.Context) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Duration)
	defer cancel()
	var wg sync.WaitGroup
	b.gap.Start()
	if err := b.start(ctx, &wg); err != nil {
		return nil, err
	}
	points := b.collectSeries(ctx)
	elapsed := time.Since(b.gap.Origin)
	b.gap.End()
	wg.Wait()
	r := &Result{Mix: b.Mix.String(), Workers: b.Workers, Pipeline: b.Pipeline, Persistent: b.Persistent,
		DataMin: b.DataMin, DataMax: b.DataMax, Sessions: b.Sessions, SessionTimeout: b.Timeout.Seconds(),
		Started: b.gap.Origin.Round(0), Series: points}
	r.LongestGap, r.LongestGapFrom = b.gap.Result()
	for _, a := range b.Addresses {
		r.Addresses = append(r.Addresses, a.String())
	}
	r.fill(b.recorders, elapsed)
	return r, nil
}

// collectSeries samples the benchmark's statistics once per Interval until ctx is done, and returns the samples. It
// also reports progress to the callback b.Live.
func (b *Bench) collectSeries(ctx context.Context) []Point {
	const perLive = int(500 * time.Millisecond / Interval)
	s := newSeries(b.recorders)
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	shown := b.gap.Origin
	for n := 1; ; n++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			s.addPoint(time.Since(b.gap.Origin))
			return s.points
		}
		now := time.Now()
		s.addPoint(now.Sub(b.gap.Origin))
		if b.Live != nil && n%perLive == 0 {
			b.Live(s.live(now.Sub(b.gap.Origin), now.Sub(shown)))
			shown = now
		}
	}
}

// elapsed returns the time since the current benchmark run started.
func (b *Bench) elapsed() time.Duration { return time.Since(b.gap.Origin) }
