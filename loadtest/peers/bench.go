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
	// preloaders is how many callers preload sessions.
	preloaders = 64
	// warmUp: a work runs for this part (a quarter) of its time before it is measured.
	warmUp = 4
)

// findings are what a bench has found.
type findings struct {
	samples samples
	syncs   samples  // from the pass that counts syncs
	noSyncs string   // why there are none
	trouble []string // errors besides those of requests
}

// A bench runs all rounds and keeps their findings.
type bench struct {
	o        *options
	entrants []entrant
	dir      string
	say      func(string, ...any)
	strace   string // path of the program; "" when not installed
	findings
}

func newBench(o *options, entrants []entrant, dir string, say func(string, ...any)) *bench {
	return &bench{o: o, entrants: entrants, dir: dir, say: say, strace: findStrace()}
}

// run runs everything. It reports what could not be done in a round, goes on, and returns an error in the end.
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

// turn starts a contestant's servers and does works on them, one after another. The servers run under strace if its
// path is given.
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

// part has a team do its part of a work. Before the first of a size, its sessions are preloaded.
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

// load makes the load of sessions of a size ready for a farm, and preloads them if reads is set.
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

// A measurement is the result of a work. Errors count from the work's beginning, everything else from the end of the
// warm-up.
type measurement struct {
	*loadtest.Result
	errors      tally
	used        *usage // nil when not known
	usedUnknown error  // why not
}

// work does one work. It reads what has been used before and after the time that is measured.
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

// A tally counts errors by what they say.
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

// countSyncs does the works that write once more, with the servers under strace.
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
