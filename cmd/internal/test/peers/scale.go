package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/procs"
)

// ramp is how long a load runs before it is measured.
const ramp = 500 * time.Millisecond

// These name the columns of the two tables. The first compares the sizes, and the second shows the effect of an
// operation such as a backup.
const (
	manyColumn, fewColumn      = "many", "few"
	duringColumn, beforeColumn = "during", "before"
)

// A scalePart is a part of the scale benchmark that can be selected.
type scalePart struct {
	name    string
	measure func(*scaleBench)
}

// scaleParts lists the parts in the order in which they run.
var scaleParts = []scalePart{
	{"idle", (*scaleBench).measureIdle},
	{"get", func(s *scaleBench) { s.measureThroughput("GET", loadSpec{}) }},
	{"add", func(s *scaleBench) { s.measureThroughput("ADD", loadSpec{adds: 100}) }},
	{"restart", (*scaleBench).measureRestarts},
	{"join", (*scaleBench).measureJoins},
	{"backup", (*scaleBench).measureBackups},
	{"compact", (*scaleBench).measureCompactions},
}

// scaleOptions holds the flags of the subcommand scale.
type scaleOptions struct {
	manySessions, fewSessions uint64
	repeats                   uint64
	duration                  time.Duration
	parts                     []string
}

func scaleFlags(set *config.Set) func(*lab) {
	o := scaleOptions{manySessions: 1_000_000, fewSessions: 10_000, repeats: 3, duration: 4 * time.Second}
	sizes := []int{1, nodes}
	var names []string
	for _, p := range scaleParts {
		names = append(names, p.name)
	}
	set.Count(&o.manySessions, 10*maxSessions, "sessions", "number of sessions in the large cluster")
	set.Count(&o.fewSessions, maxSessions, "few", "number of sessions in the small cluster")
	numbersFlag(set, &sizes, 1, 7, "nodes", "cluster sizes to measure; the default is 1,3")
	set.List("parts", "PART,…", strings.Join(names, ", ")+", or a comma-separated list of these",
		"parts to run; the default is "+strings.Join(names, ","), func(name string) error {
			if o.parts = append(o.parts, name); !slices.Contains(names, name) {
				return fmt.Errorf("not %q", name)
			}
			return nil
		})
	set.Count(&o.repeats, maxRounds, "repeats", "number of rounds for slow operations, such as a backup")
	set.Duration(&o.duration, "duration", "measurement time per round")
	return func(l *lab) {
		for _, size := range sizes {
			for _, b := range l.builds {
				l.scope(func() { (&scaleBench{lab: l, scaleOptions: o, build: b}).measure(size) })
			}
		}
	}
}

// A scaleBench compares a cluster that has few sessions with a cluster that has many. Their rounds alternate. It fails
// only if a response is wrong.
type scaleBench struct {
	*lab
	scaleOptions
	build          build
	few, many      *benchCluster
	bySize, during *comparison
}

// measure runs the selected parts on clusters with the given number of nodes. A single node skips the part join.
func (s *scaleBench) measure(size int) {
	title := fmt.Sprintf("%s, nodes: %d, sessions: %d", s.build.name, size, s.manySessions)
	s.bySize = s.newTable(fmt.Sprintf("%s and %d", title, s.fewSessions), manyColumn, fewColumn)
	s.during = s.newTable(title+", operations", duringColumn, beforeColumn)
	start := func(column string) *benchCluster {
		return &benchCluster{system: s.startNodes(s.build, size, "-sessions", "0"), column: column}
	}
	s.few = start(fewColumn)
	for _, p := range scaleParts {
		if p.name == "join" && size == 1 || len(s.parts) > 0 && !slices.Contains(s.parts, p.name) {
			continue
		}
		if s.many == nil && p.name != "idle" {
			s.many = start(manyColumn)
			s.fill(s.few, int(s.fewSessions))
			s.fill(s.many, int(s.manySessions))
			s.recordMemory("after the fill")
		}
		s.logf("%s: %s", title, p.name)
		p.measure(s)
	}
}

// longDuration returns the duration of the loads that measure latency percentiles.
func (s *scaleBench) longDuration() time.Duration { return s.duration * 5 / 2 }

// fill preloads f, and records the time and the disk space that this takes.
func (s *scaleBench) fill(f *benchCluster, sessions int) {
	s.logf("storing %d sessions", sessions)
	began := time.Now()
	f.fill(sessions)
	s.bySize.add(f.column, "fill, s", time.Since(began).Seconds())
	f.settle()
	var state, log, written int64
	for _, n := range f.nodes {
		status, err := n.Status(s.ctx)
		s.check(err)
		state, log = max(state, status.StateSize), max(log, status.LogSize)
		written = max(written, s.usageOf(&n.Process).Written)
	}
	stored := float64(sessions) * (scaleData + idLen)
	s.bySize.add(f.column, "state file, bytes per byte stored", float64(state)/stored)
	s.bySize.add(f.column, "Raft log, bytes per byte stored", float64(log)/stored)
	s.bySize.add(f.column, "written to disk by a node, bytes per session", float64(written)/float64(sessions))
}

// measureThroughput sends the load k to both clusters in turn, and records throughput, latency and resource usage. The
// parameter what labels the results.
func (s *scaleBench) measureThroughput(what string, k loadSpec) {
	alternate(s.lab, []*benchCluster{s.few, s.many}, func(f *benchCluster) {
		f.warmUp(k)
		f.meter(s.bySize, f.column, what, func() float64 {
			faults := f.faults()
			r := f.runLoad(k, func() { s.sleep(s.duration) })
			s.bySize.add(f.column, what+": per second", r.Total.PerSecond)
			s.bySize.add(f.column, what+": p50 ms", r.Total.Latency.P50/1e3)
			s.bySize.add(f.column, what+": p99 ms", r.Total.Latency.P99/1e3)
			s.bySize.add(f.column, what+": major page faults", float64(f.faults()-faults)/float64(max(1, r.Total.Good)))
			return float64(r.Total.Good)
		})
		f.settle()
	})
	s.recordMemory("after " + what)
}

// recordMemory records the resident memory of the node with the most anonymous memory, for both clusters.
func (s *scaleBench) recordMemory(when string) {
	for _, f := range []*benchCluster{s.few, s.many} {
		var most procs.Usage
		for _, p := range f.servers {
			if u := s.usageOf(p); u.Anon > most.Anon {
				most = u
			}
		}
		s.bySize.add(f.column, "RssAnon "+when+", MiB", float64(most.Anon)/(1<<20))
		s.bySize.add(f.column, "RssFile "+when+", MiB", float64(most.File)/(1<<20))
	}
}
