package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/loadtest"
)

const (
	// preloaders is the number of concurrent workers that preload sessions.
	preloaders = 64
	// warmUpDivisor sets the length of the unmeasured warm-up: the measured duration divided by this number.
	warmUp = 4
)

// results holds everything that a benchmark run has measured.
type findings struct {
	samples samples
	syncs   samples  // samples from the pass that counts fsync calls
	noSyncs string   // the reason why fsync calls were not counted, if they were not
	trouble []string // errors other than failed requests
}

// A bench runs all rounds of the benchmark and collects the results.
type bench struct {
	o        *options
	entrants []entrant
	dir      string
	say      func(string, ...any)
	strace   string // path of strace, or "" if it is not installed
	findings
}

func newBench(o *options, entrants []entrant, dir string, say func(string, ...any)) *bench {
	return &bench{o: o, entrants: entrants, dir: dir, say: say, strace: findStrace()}
}

// run executes all rounds and then counts fsync calls. If a contestant fails in a round, run logs the failure,
// continues, and returns an error at the end.
func (b *bench) run(ctx context.Context) error {
	if b.o.fronts {
		b.noSyncs = "not counted with -fronts"
		err := b.together(ctx)
		if ctx.Err() != nil {
			return config.ErrInterrupted
		}
		return err
	}
	b.say("this takes about %v", b.o.estimate(len(b.entrants)).Round(time.Second))
	for round := range int(b.o.rounds) {
		for i := range b.entrants {
			e := b.entrants[(round+i)%len(b.entrants)]
			b.say("round %d of %d: %s", round+1, b.o.rounds, e.name)
			done, err := b.turn(ctx, round, e, b.o.works, "")
			b.samples = append(b.samples, done...)
			if ctx.Err() != nil {
				return config.ErrInterrupted
			} else if err != nil {
				b.fail("round %d: %v", round+1, err)
			}
		}
	}
	if err := b.countSyncs(ctx); err != nil {
		return err
	}
	if len(b.trouble) > 0 {
		return errors.New("not all could be measured: see above")
	}
	return nil
}

func (b *bench) fail(format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	b.trouble = append(b.trouble, what)
	b.say("%s", what)
}

// runEntrant starts the servers of e and runs the workloads against them in order. If strace is not empty, the servers
// run under the strace binary at that path.
func (b *bench) turn(ctx context.Context, round int, e entrant, works []work, strace string) (done samples, err error) {
	dir := filepath.Join(b.dir, e.name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	f, err := startFarm(ctx, e, dir, strace)
	if err != nil {
		return nil, err
	}
	defer f.stop()
	t := &team{f, make(map[int]*loadtest.Bench)}
	for _, w := range works {
		m, err := b.part(ctx, t, w)
		if err != nil {
			return done, err
		}
		if m.usedUnknown != nil && !errors.Is(m.usedUnknown, errors.ErrUnsupported) {
			b.fail("%s, %s: %v", e.name, w, m.usedUnknown)
		}
		s := sample{round, e.name, w, newFigures(m)}
		done = append(done, s)
		if strace != "" {
			b.say("  %-8s %s per answer%s", w, number(3, s.syncs), errorNote(s.errors))
		} else {
			b.say("  %-8s %8s/s, median %s ms%s", w, number(0, s.rate), number(3, s.p50), errorNote(s.errors))
		}
	}
	return done, nil
}

// runWorkload measures workload w against participant t. It first preloads sessions if this is t's first workload with
// that session size.
func (b *bench) part(ctx context.Context, t *team, w work) (*measurement, error) {
	if t.loads[w.size] == nil {
		reads := func(other work) bool { return other.size == w.size && other.reads() }
		lb, err := b.load(ctx, t.farm, cmp.Or(w.size, int(b.o.size)), slices.ContainsFunc(b.o.works, reads))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.name, err)
		}
		t.loads[w.size] = lb
	}
	return b.work(ctx, t.farm, w, t.loads[w.size])
}

func errorNote(t tally) string {
	if len(t) == 0 {
		return ""
	}
	return fmt.Sprintf(", %d ERRORS", t.total())
}

// load creates a load generator for sessions of the given size in bytes. If reads is true, it preloads sessions into
// the servers of f.
func (b *bench) load(ctx context.Context, f *farm, size int, reads bool) (*loadtest.Bench, error) {
	clients, err := f.connect(preloaders)
	if err != nil {
		return nil, err
	}
	defer closeAll(clients)
	cfg := loadtest.BenchConfig{Open: callersOf(clients, preloaders), Workers: 1, Pipeline: 1, Duration: b.o.duration,
		Mix: addMix, DataMin: size, DataMax: size, RequestTimeout: requestTimeout,
		Timeout: sessionTimeout, PreloadTimeout: sessionTimeout}
	if reads {
		cfg.Sessions, cfg.Mix = int(b.o.sessions), getMix
	}
	return loadtest.NewBench(ctx, cfg)
}

// A measurement is the result of running one workload. Errors include the warm-up, and all other values exclude it.
type measurement struct {
	*loadtest.Result
	errors      tally
	used        *usage // nil if the resource usage is unknown
	usedUnknown error  // the reason why the resource usage is unknown
}

// measure warms up and then measures workload w against the servers of f. It reads the resource usage before and after
// the measured period.
func (b *bench) work(ctx context.Context, f *farm, w work, lb *loadtest.Bench) (*measurement, error) {
	clients, err := f.connect(w.callers)
	if err != nil {
		return nil, err
	}
	defer closeAll(clients)
	lb.Open, lb.Workers, lb.Mix, lb.Duration = callersOf(clients, w.callers), w.callers, w.mix(), b.o.duration/warmUp
	warm, err := lb.Run(ctx)
	if err != nil {
		return nil, err
	}
	m := &measurement{}
	before, beforeErr := f.usage(f)
	lb.Duration = b.o.duration
	if m.Result, err = lb.Run(ctx); err != nil {
		return nil, err
	}
	after, afterErr := f.usage(f)
	if m.usedUnknown = errors.Join(beforeErr, afterErr); m.usedUnknown == nil {
		m.used = after.since(before)
	}
	m.errors = tally(m.Errors).plus(warm.Errors)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return m, f.check()
}

// errorCounts maps each error message to the number of times it occurred.
type tally map[string]uint64

func (t tally) plus(other tally) tally {
	for what, n := range other {
		t[what] += n
	}
	return t
}

func (t tally) total() (sum uint64) {
	for _, n := range t {
		sum += n
	}
	return sum
}

// countSyncs reruns the write workloads with the servers under strace, to count their fsync calls.
func (b *bench) countSyncs(ctx context.Context) error {
	switch {
	case !b.o.syncs:
		b.noSyncs = "not counted: -syncs=false"
	case len(b.o.adds()) == 0:
		b.noSyncs = "not counted: none of the works writes"
	case b.strace == "":
		b.noSyncs = "not counted: there is no strace in $PATH (Debian has it in the package strace)"
	}
	if b.noSyncs != "" {
		b.say("syncs of the disk are %s", b.noSyncs)
		return nil
	}
	for _, e := range b.entrants {
		b.say("syncs of the disk, counted: %s", e.name)
		done, err := b.turn(ctx, 0, e, b.o.adds(), b.strace)
		b.syncs = append(b.syncs, done...)
		if ctx.Err() != nil {
			return config.ErrInterrupted
		} else if err != nil {
			b.fail("syncs: %v", err)
		}
	}
	return nil
}
