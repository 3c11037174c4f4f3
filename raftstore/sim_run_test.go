package raftstore

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/lincheck"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
)

// A sim is one schedule being carried out.
type sim struct {
	seed            uint64
	dir             string
	verbose         bool
	began           time.Time
	rng             *rand.Rand // for the driver's goroutine
	fabric          *fabric
	watch           *watch
	history         *clientHistory
	results         *workload.Results // shared by all schedules of a run
	accounts        lincheck.Accounts
	counter         simCounter
	nodes           []*simNode
	starts          int
	logBytes        int64
	maxBytes        int64        // of sessions and records; 0: no limit
	sealKey         string       // the file with all rings; empty: data are not sealed
	rings           atomic.Int32 // that were added to that file
	dataLosses      int          // how often a node has lost what it promised
	moves           int          // to new addresses
	noClients       bool         // without clients
	void            bool         // what was done is more than the store promises to stand
	starved         bool         // the machine was too busy for the nodes to find together
	pulse           *pulse
	slowdown        time.Duration // how many times as long everything takes
	recoveryTimeout time.Duration // until all answer, when nothing is wrong any more
	early           time.Duration // so long before its end a session may be gone
	late            time.Duration // for so long after its end a session may be returned
	kinds           string        // of its faults
	queue           []action
	faults          map[string]int
	background      sync.WaitGroup // of what was killed, and what others were asked for
	globalOps       sync.WaitGroup // of what was asked for that concerns all ids

	workloads []string // of the Redis clients

	calls, answered atomic.Int64

	mu    sync.Mutex
	fails []string
}

// An action is something to be done at a time.
type action struct {
	at time.Duration
	do func()
}

func (s *sim) now() time.Duration { return time.Since(s.began) }

// fail notes that a rule was broken, the first time that this one was.
func (s *sim) fail(what, format string, args ...any) {
	if !s.applies(what) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	text := fmt.Sprintf(format, args...)
	if s.verbose {
		fmt.Printf("%9.1fms FAILED %s: %s\n", s.now().Seconds()*1000, what, text)
	}
	for _, f := range s.fails {
		if strings.HasPrefix(f, what+":") {
			return
		}
	}
	if line, _, more := strings.Cut(text, "\n"); more && !s.verbose && os.Getenv("SIM_STORY") == "" {
		text = line + " (replay the seed for the story)"
	}
	s.fails = append(s.fails, what+": "+text)
}

func (s *sim) logf(format string, args ...any) {
	if s.verbose {
		fmt.Printf("%9.1fms ------ %s\n", s.now().Seconds()*1000, fmt.Sprintf(format, args...))
	}
}

func (s *sim) logger(who string) *slog.Logger {
	if !s.verbose {
		return nil
	}
	h := slog.NewTextHandler(simOut{s, who}, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string,
		a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
	return slog.New(h)
}

type simOut struct {
	s   *sim
	who string
}

func (o simOut) Write(b []byte) (int, error) {
	fmt.Printf("%9.1fms %-6s %s", o.s.now().Seconds()*1000, o.who, b)
	return len(b), nil
}

// later has something done after a while, by the driver.
func (s *sim) later(after time.Duration, do func()) {
	a := action{s.now() + after, do}
	i, _ := slices.BinarySearchFunc(s.queue, a, func(x, y action) int {
		if x.at <= y.at {
			return -1
		}
		return 1
	})
	s.queue = slices.Insert(s.queue, i, a)
}

// drive does what is due until there is nothing more.
func (s *sim) drive() {
	for len(s.queue) > 0 {
		a := s.queue[0]
		s.queue = s.queue[1:]
		time.Sleep(a.at - s.now())
		for _, n := range s.nodes {
			n.handleExit()
		}
		a.do()
	}
}

// runSim carries out the schedule of a seed: see broken.
func runSim(t *testing.T, seed uint64, opts simOptions, total *simCount) (s *sim) {
	if opts.pulse != nil {
		return runSchedule(t, seed, opts, total)
	}
	opts.pulse = new(pulse)                                     // never late
	opts.workloads = workload.WithoutStarvation(opts.workloads) // no script is slow on the fake clock
	testutil.SerialBubble(t, func(t *testing.T) { s = runSchedule(t, seed, opts, total) })
	return s
}

func runSchedule(t *testing.T, seed uint64, opts simOptions, total *simCount) *sim {
	base := "/dev/shm"
	if _, err := os.Stat(base); err != nil {
		base = t.TempDir()
	}
	dir, err := os.MkdirTemp(base, "distcache-sim-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	s := &sim{seed: seed, dir: dir, verbose: opts.verbose, pulse: opts.pulse, began: time.Now(),
		rng:    rand.New(rand.NewPCG(seed, 0)),
		fabric: newFabric(seed), faults: map[string]int{}, results: &total.results}
	s.slowdown = s.pulse.slowdown()
	s.recoveryTimeout, s.early, s.late = s.slowdown*simRecoveryTimeout, s.slowdown*simEarly, s.slowdown*simLate
	defer time.AfterFunc(simStuck+3*s.recoveryTimeout, func() {
		stacks := make([]byte, 1<<22)
		panic(fmt.Sprintf("seed %d does not end\n%s", seed, stacks[:runtime.Stack(stacks, true)]))
	}).Stop()
	s.watch, s.accounts.DB, s.counter.seen = newWatch(s.fail), 1, map[uint64]bool{}
	s.history = newHistory(s)
	s.plan(opts.kinds, opts.maxFaults)
	s.planWorkloads(opts.workloads)
	s.run()
	for _, n := range s.nodes {
		n.kill(false)
	}
	ended := make(chan struct{})
	go func() { s.background.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(15 * time.Second):
		s.fail("goroutines", "what was killed has not ended")
		if os.Getenv("SIM_STORY") != "" {
			stacks := make([]byte, 1<<24)
			fmt.Printf("%s\n", stacks[:runtime.Stack(stacks, true)])
		}
	}
	s.fabric.close()

	total.mu.Lock()
	defer total.mu.Unlock()
	total.schedules++
	if s.starved {
		total.starved++
	}
	if s.broken() != "" {
		total.failed++
	}
	if total.faults == nil {
		total.faults = map[string]int{}
	}
	for k, n := range s.faults {
		total.faults[k] += n
	}
	total.calls += s.calls.Load()
	total.answered += s.answered.Load()
	total.moves += s.accounts.Moves()
	return s
}

// broken is all that failed, in one line but for the stories of a replay.
func (s *sim) broken() string {
	if len(s.fails) == 0 || s.void {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "(%s) %s", s.kinds, s.fails[0])
	for _, f := range s.fails[1:] {
		what, _, _ := strings.Cut(f, ":")
		fmt.Fprintf(&b, "; also: %s", what)
	}
	return b.String()
}

// simStuck is more than any schedule takes besides waiting for its nodes.
const simStuck = 90 * time.Second

// simRecoveryTimeout is how long a cluster may take to answer when nothing is wrong any more: 150 heartbeat
// timeouts. Of the times that are not shortened, peernet's memory of where a node was seen is the longest, 5s.
const simRecoveryTimeout = 150 * simHeartbeat

// run has the clients at work while the driver does what was planned, then mends everything and looks at what there is.
func (s *sim) run() {
	if !s.noClients && s.rng.IntN(4) == 0 {
		s.killDuringBootstrap()
	}
	if !s.settle("at the start") {
		return
	}
	if !s.noClients { // what nodes register of themselves at first is in all state files
		s.waitUntil(s.recoveryTimeout, "all vote", s.allVoting)
		for _, n := range s.members() {
			if p := n.running(); p != nil {
				_ = p.node.Load().State.Flush()
			}
		}
	}
	finishRedis := s.startRedis()
	ctx, cancel := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for i := range simClients {
		if s.noClients {
			break
		}
		clients.Go(func() { s.history.client(ctx, i+1) })
	}
	if !s.noClients && s.maxBytes == 0 { // otherwise some accounts may be dropped
		for i := range simAccountClients {
			clients.Go(func() { s.accountClient(ctx, i) })
		}
	}
	s.drive()
	cancel()
	clients.Wait()
	s.healAll()
	s.globalOps.Wait()
	if isRollback(s.kinds) {
		s.checkDivergence()
		return
	}
	recovered := s.settle("after the faults")
	finishRedis(recovered)
	if recovered {
		s.history.readAll(s.rng, s.members())
		if s.maxBytes == 0 {
			s.checkAccounts()
		}
	}
	s.history.check()
	s.checkDivergence()
}

// mend ends all faults that have not ended.
func (s *sim) healAll() {
	s.logf("all is mended")
	for _, a := range s.nodes {
		for _, b := range s.nodes {
			s.fabric.change(a.name, b.name, func(l *link) {
				l.cut.Store(false)
				l.refuse.Store(false)
				l.rule.Store(nil)
			})
		}
		s.fabric.pause(a.name, false)
		a.disk.hang(false)
		a.disk.fail(false)
		a.disk.fill(false)
	}
}

// settle waits until all nodes answer that are not gone, starting those that are down.
func (s *sim) settle(when string) bool {
	deadline := time.Now().Add(s.recoveryTimeout)
	for {
		var bad error
		for _, n := range s.nodes {
			n.handleExit()
			n.restart()
		}
		for _, n := range s.nodes {
			if n.gone.Load() {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), simCallTimeout)
			if err := n.probe(ctx); err != nil {
				bad = fmt.Errorf("%s: %w", n.name, err)
			}
			cancel()
			if bad != nil {
				break
			}
		}
		if bad == nil {
			return true
		}
		if time.Now().After(deadline) {
			if s.pulse.overloaded(s.slowdown) {
				s.logf("%s, the machine is too busy: %v%s", when, bad, s.describe())
				s.starved = true
				return false
			}
			s.fail("does not answer", "%s, after %s: %v%s", when, s.recoveryTimeout, bad, s.describe())
			return false
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// describe is what all nodes say of themselves, a line each.
func (s *sim) describe() string {
	var b strings.Builder
	for _, n := range s.nodes {
		p := n.running()
		if p == nil {
			fmt.Fprintf(&b, "\n\t\t%s down, gone: %v", n.name, n.gone.Load())
			continue
		}
		st := p.Status()
		fmt.Fprintf(&b, "\n\t\t%s at %s: %s voter %v term %d log %d commit %d applied %d leader %s at %s: %s %v", p.who,
			n.address, st.Role,
			st.Voter, st.Term, st.LastIndex, st.Commit, st.Applied, st.Leader, st.LeaderAt, st.Reason,
			p.node.Load().Raft.Members())
	}
	return b.String()
}
