package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// These environment variables configure TestScale, and "make bench-scale" sets them.
const (
	scaleSessions = "DISTCACHE_SCALE" // scaleSessions is the number of sessions in the large cluster.
	// scaleParts is a comma-separated list of the parts to run (idle,get,add,restart,join,backup,compact). An empty
	// list runs all parts.
	scaleParts = "DISTCACHE_SCALE_PARTS"
	scaleNodes = "DISTCACHE_SCALE_NODES" // scaleNodes is the cluster size, 1 or 3. By default both sizes are measured.
	// scaleRepeats is the number of repetitions of slow operations, such as a backup. The default is 3.
	scaleRepeats = "DISTCACHE_SCALE_REPEATS"
	// scaleOther is the path of a dc_server to measure instead of this build, with a dc_client in the same directory.
	scaleOther = "DISTCACHE_SCALE_OTHER"
)

const (
	fewSessions = 10_000
	scaleRounds = 5
	scaleTime   = 4 * time.Second
	// scaleLonger is the duration of the benchmark runs that measure latency percentiles.
	scaleLonger = 10 * time.Second
	ramp        = 500 * time.Millisecond
)

// TestScale compares the performance of a single node, and of a three-node cluster, with few and with many sessions. It
// measures throughput, memory, disk usage, restarts, joins, backups and compaction. It enforces no performance target:
// it fails only if a response is wrong. Rounds with few and many sessions alternate, so that background noise on the
// machine affects both equally.
func TestScale(t *testing.T) {
	many, err := strconv.Atoi(os.Getenv(scaleSessions))
	if err != nil {
		t.Skipf("%s says with how many sessions; make bench-scale sets it", scaleSessions)
	}
	// Handle signals so that cleanup runs. Otherwise an interrupted run would leave gigabytes of files behind.
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	t.Logf("%d processors, load average %s", runtime.NumCPU(), loadAverage())
	for _, nodes := range []int{1, 3} {
		if wanted := os.Getenv(scaleNodes); wanted == "" || wanted == strconv.Itoa(nodes) {
			t.Run(fmt.Sprintf("nodes=%d", nodes), func(t *testing.T) { runScaleBench(ctx, t, nodes, many) })
		}
	}
}

// A scaleBench holds the state of the benchmark TestScale for one number of nodes: a cluster with few sessions, a
// cluster with many sessions, and the result tables.
type scaleBench struct {
	*testing.T
	ctx       context.Context
	cfg       procs.Config
	repeats   int // repeats is the number of repetitions of slow operations.
	few, many *benchCluster
	bySize    table // bySize compares the results with few and with many sessions.
	// The table named during compares performance before and during an operation such as a backup.
	during table
}

func runScaleBench(ctx context.Context, t *testing.T, nodes, many int) {
	s := &scaleBench{T: t, ctx: ctx, cfg: processConfig(t), repeats: 3}
	if n, err := strconv.Atoi(os.Getenv(scaleRepeats)); err == nil {
		s.repeats = n
	}
	if other := os.Getenv(scaleOther); other != "" {
		s.cfg.Program, s.cfg.Env = []string{other}, nil
	}
	s.bySize = table{title: fmt.Sprintf("nodes: %d", nodes), one: fmt.Sprintf("%d sessions", fewSessions),
		two: fmt.Sprintf("%d sessions", many)}
	s.during = table{title: fmt.Sprintf("nodes: %d, sessions: %d", nodes, many), one: "before", two: "during"}
	parts := s.parts(nodes)
	if len(parts) == 0 {
		t.Skip("no benchmark part is selected for this cluster size")
	}
	defer func() { t.Logf("\n%v\n%v", &s.bySize, &s.during) }()
	s.few = s.startBenchCluster("few", nodes)
	for _, p := range parts {
		if s.many == nil && p.name != "idle" {
			s.many = s.startBenchCluster("many", nodes)
			s.fill([]int{fewSessions, many})
		}
		began, load := time.Now(), loadAverage()
		p.do()
		t.Logf("%s: %.0f s, load average before and after it %s and %s", p.name, time.Since(began).Seconds(), load,
			loadAverage())
	}
}

// A scalePart is a named part of the scale benchmark that can be selected or skipped.
type scalePart struct {
	name string
	do   func()
}

// parts returns the benchmark parts selected by $DISTCACHE_SCALE_PARTS, in the order in which they run. A single node
// skips the join part.
func (s *scaleBench) parts(nodes int) []scalePart {
	all := []scalePart{
		{"idle", s.measureIdle},
		{"get", func() { s.measureThroughput("GET", loadSpec{}) }},
		{"add", func() { s.measureThroughput("ADD", loadSpec{adds: 100}) }},
		{"restart", s.measureRestarts},
		{"join", s.measureJoins},
		{"backup", s.measureBackups},
		{"compact", s.measureCompactions},
	}
	wanted := os.Getenv(scaleParts)
	return slices.DeleteFunc(all, func(p scalePart) bool {
		return p.name == "join" && nodes == 1 || wanted != "" && !slices.Contains(strings.Split(wanted, ","), p.name)
	})
}

func (s *scaleBench) check(err error) {
	s.Helper()
	testutil.OK(s, err)
}

// startBenchCluster starts a cluster with the given number of nodes and no session limit, and waits until it has a
// leader.
func (s *scaleBench) startBenchCluster(name string, nodes int) *benchCluster {
	cfg := s.cfg
	cfg.Dir += "/" + name
	servers, err := procs.NewCluster(cfg, nodes, "-sessions", "0")
	s.check(err)
	if nodes == 1 {
		servers[0].Flags("-sessions", "0")
	}
	startAll(s.T, servers)
	waitLeader(s.T, s.ctx, servers...)
	return &benchCluster{servers: servers}
}

// fill preloads the benchmark's two clusters, the first with sessions[0] sessions and the second with sessions[1]. It
// records the time, disk space and memory used.
func (s *scaleBench) fill(sessions []int) {
	perSession := func(f *benchCluster, figure func(*procs.Server) int64) series {
		var most int64
		for _, server := range f.servers {
			most = max(most, figure(server))
		}
		return series{float64(most) / float64(f.load.Sessions)}
	}
	var seconds, state, log, written [2]series
	for i, f := range []*benchCluster{s.few, s.many} {
		began := time.Now()
		s.check(f.fill(s.ctx, sessions[i]))
		seconds[i] = series{time.Since(began).Seconds()}
		s.Logf("%d sessions filled in: %.1f s", sessions[i], seconds[i][0])
		s.check(f.settle(s.ctx))
		state[i] = perSession(f, func(server *procs.Server) int64 { return s.status(server).StateSize })
		log[i] = perSession(f, func(server *procs.Server) int64 { return s.status(server).LogSize })
		written[i] = perSession(f, func(server *procs.Server) int64 { return s.usage(server).Written })
	}
	const stored = scaleData + 32
	perByte := func(list series) series { return series{list[0] / stored} }
	s.bySize.add("fill, s", seconds[0], seconds[1])
	s.bySize.add("state file, bytes per byte stored", perByte(state[0]), perByte(state[1]))
	s.bySize.add("log, bytes per byte stored", perByte(log[0]), perByte(log[1]))
	s.bySize.add("written to disk by a node, bytes per session", written[0], written[1])
	s.recordMemory("after the fill")
}

// measureThroughput compares a cluster that holds few sessions with a cluster that holds many. It sends the workload k
// to each in turn, and records throughput, latency and resource usage. The parameter named "what" labels the results.
func (s *scaleBench) measureThroughput(what string, k loadSpec) {
	var rate, p50, p99, cpu, faults [2]series
	for round := range scaleRounds {
		for i := range 2 {
			i = (i + round) % 2
			f := []*benchCluster{s.few, s.many}[i]
			o := s.run(f, k, scaleTime)
			rate[i] = append(rate[i], o.Total.PerSecond)
			p50[i] = append(p50[i], o.Total.Latency.P50/1e3)
			p99[i] = append(p99[i], o.Total.Latency.P99/1e3)
			cpu[i] = append(cpu[i], o.perRequest(o.cpu.Microseconds()))
			faults[i] = append(faults[i], o.perRequest(o.faults))
			s.check(f.settle(s.ctx))
		}
	}
	r := s.bySize.add(what+", per second", rate[0], rate[1])
	r.atLeast(0.85, r.ratio())
	s.bySize.add(what+", p50, ms", p50[0], p50[1])
	s.bySize.add(what+", p99, ms", p99[0], p99[1])
	s.bySize.add(what+", CPU time of the nodes, us per request", cpu[0], cpu[1])
	s.bySize.add(what+", major page faults per request", faults[0], faults[1])
	s.recordMemory("after " + what)
}

// run sends the workload k to the cluster f for the duration d.
func (s *scaleBench) run(f *benchCluster, k loadSpec, d time.Duration) *loadResult {
	s.Helper()
	return s.runDuring(f, k, func() { s.sleep(d) })
}

// runDuring warms up the cluster f, and then sends it the workload k until the given callback returns. Wrong responses
// fail the test.
func (s *scaleBench) runDuring(f *benchCluster, k loadSpec, other func()) *loadResult {
	s.Helper()
	s.check(f.warm("state.db"))
	s.do(f, k, func() { s.sleep(ramp) })
	o := s.do(f, k, other)
	if n := o.refused(); n > 0 {
		s.Logf("%d requests were answered DISCONNECTED", n)
	}
	if o.Total.Missed > 0 || o.Total.Errors > o.refused() {
		s.Errorf("%d sessions were missing; errors: %v", o.Total.Missed, o.Errors)
	}
	return o
}

func (s *scaleBench) do(f *benchCluster, k loadSpec, other func()) *loadResult {
	s.Helper()
	o, err := f.runLoad(s.ctx, k, other)
	s.check(err)
	return o
}

func (s *scaleBench) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
	}
}

// recordMemory records the resident memory of one node from each of the two benchmark clusters. In each cluster it
// picks the node that uses the most anonymous memory.
func (s *scaleBench) recordMemory(when string) {
	var anon, file [2]series
	for i, f := range []*benchCluster{s.few, s.many} {
		var most procs.Usage
		for _, server := range f.servers {
			if u := s.usage(server); u.Anon > most.Anon {
				most = u
			}
		}
		anon[i], file[i] = series{float64(most.Anon) / (1 << 20)}, series{float64(most.File) / (1 << 20)}
	}
	s.bySize.add("RssAnon "+when+", MiB", anon[0], anon[1]).atMost(300, anon[1])
	s.bySize.add("RssFile "+when+", MiB", file[0], file[1])
}
