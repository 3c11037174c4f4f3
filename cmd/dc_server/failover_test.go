package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// These environment variables configure TestFailovers. "make bench-failover" sets them.
//
//   - failoverKills is the number of leaders to kill for each kind of Raft log.
//   - failoverOther is the path of a second dc_server binary to compare with.
//   - failoverLogs makes the test print the surviving nodes' logs after a slow failover.
const (
	failoverKills = "DISTCACHE_FAILOVERS"
	failoverOther = "DISTCACHE_FAILOVER_OTHER"
	failoverLogs  = "DISTCACHE_FAILOVER_LOGS"
)

const (
	slowFailover = 300 * time.Millisecond
	// failoverStepTimeout is how long each step of the failover benchmark may take before the test fails.
	failoverStepTimeout = time.Minute
	failoverPhase       = 50 * time.Millisecond
)

// TestFailovers repeatedly kills the leader of a three-node cluster with SIGKILL, and measures the time until the two
// survivors serve writes and linearizable reads. It enforces no performance target: it fails only if a response is
// wrong or never arrives.
func TestFailovers(t *testing.T) {
	kills, err := strconv.Atoi(os.Getenv(failoverKills))
	if err != nil {
		t.Skipf("%s says how many leaders are killed; make bench-failover sets it", failoverKills)
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, kind := range []raftstore.LogKind{raftstore.LogBolt, raftstore.LogWAL} {
		t.Run(kind.String(), func(t *testing.T) {
			before := loadAverage()
			cfg := processConfig(t)
			fleets := []*failoverCluster{newFailoverCluster(t, ctx, "this build", cfg, kind)}
			if other := os.Getenv(failoverOther); other != "" {
				fleets = append(fleets, newFailoverCluster(t, ctx, other, procs.Config{Program: []string{other},
					Dir: t.TempDir()}, kind))
			}
			for i := range kills {
				for j := range fleets {
					fleets[(i+j)%len(fleets)].measure(t, ctx)
				}
			}
			for _, f := range fleets {
				t.Logf("\n%v\nload average before and after: %s and %s", f, before, loadAverage())
			}
		})
	}
}

// A failoverCluster is a three-node cluster of one dc_server binary, together with its failover measurements.
type failoverCluster struct {
	name    string
	servers procs.Cluster
	known   session // The field known is the cached session that the reading clients fetch.
	added   uint64
	kills   []killResult
}

func newFailoverCluster(t *testing.T, ctx context.Context, name string, cfg procs.Config,
	kind raftstore.LogKind) *failoverCluster {
	t.Helper()
	f := &failoverCluster{name: fmt.Sprintf("%s, %s", kind, name), known: session{[]byte("known"), []byte("to all")},
		servers: newCluster(t, ctx, cfg, 3, "-raft-log", kind.String())}
	a, err := newFailoverClient(f.servers[0])
	testutil.OK(t, err)
	defer a.Close()
	testutil.OK(t, a.Add(ctx, f.known.id, f.known.data, 24*time.Hour))
	return f
}

// A killResult holds the measurements of one failover, caused by killing the leader.
type killResult struct {
	victim    string
	survivors procs.Cluster
	// add and get hold, for each surviving node, the time from killing the leader to that node's first successful ADD
	// and GET.
	add, get [2]time.Duration
	logs     string
}

// slowest returns the duration of the failover: from killing the leader until both surviving nodes had served an ADD
// and a GET.
func (k *killResult) slowest() time.Duration { return max(slices.Max(k.add[:]), slices.Max(k.get[:])) }

func (k *killResult) String() string {
	s := fmt.Sprintf("%s was killed", k.victim)
	for i, server := range k.survivors {
		s += fmt.Sprintf("; %s: ADD %d ms, GET %d ms", server.Name, k.add[i].Milliseconds(), k.get[i].Milliseconds())
	}
	return s + k.logs
}

// measure kills the leader, records how long the failover took, and restarts the killed node.
func (f *failoverCluster) measure(t *testing.T, ctx context.Context) {
	t.Helper()
	step, cancel := context.WithTimeout(ctx, failoverStepTimeout)
	defer cancel()
	victim, err := procs.Leader(step, f.servers)
	if err != nil {
		t.Fatalf("%s: %v", f.name, err)
	}
	k := killResult{victim: victim.Name, survivors: f.servers.Without(victim)}
	if err := f.killAndMeasure(step, victim, &k); err != nil {
		t.Fatalf("%s: %s was killed: %v", f.name, k.victim, err)
	}
	f.kills = append(f.kills, k)
	if err := f.restartNode(ctx, victim); err != nil {
		t.Fatalf("%s: %s has not caught up: %v", f.name, k.victim, err)
	}
}

// killAndMeasure kills the node victim while clients send requests to the two other nodes. It stores in k how long each
// of them took to respond again.
func (f *failoverCluster) killAndMeasure(ctx context.Context, victim *procs.Server, k *killResult) error {
	q, err := f.startProbes(ctx, k.survivors)
	if err != nil {
		return err
	}
	defer q.stop()
	if _, err := q.waitFirstReplies(ctx, time.Now()); err != nil {
		return err
	}
	<-time.After(rand.N(failoverPhase)) // kill at a random point between two heartbeats
	killed := time.Now()
	victim.Kill()
	took, err := q.waitFirstReplies(ctx, killed)
	if err != nil {
		return err
	}
	k.add, k.get = [2]time.Duration(took[:2]), [2]time.Duration(took[2:])
	if end := killed.Add(k.slowest()); k.slowest() > slowFailover && os.Getenv(failoverLogs) != "" {
		for _, s := range k.survivors {
			k.logs += fmt.Sprintf("\n  %s, from %s to %s, logged:\n%s", s.Name, formatClock(killed), formatClock(end),
				loggedBetween(s.Log(), killed, end))
		}
	}
	return nil
}

// restartNode restarts s and waits until it has caught up with the leader's commit index.
func (f *failoverCluster) restartNode(ctx context.Context, s *procs.Server) error {
	ctx, cancel := context.WithTimeout(ctx, failoverStepTimeout)
	defer cancel()
	if err := s.Start(); err != nil {
		return err
	}
	leader, err := procs.Leader(ctx, f.servers)
	if err != nil {
		return err
	}
	goal, err := leader.Status(ctx)
	if err != nil {
		return err
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if st, err := s.Status(ctx); err == nil && st.Applied >= goal.Commit {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// String returns a table of failover time percentiles, followed by the details of each slow failover.
func (f *failoverCluster) String() string {
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 3, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "%s: %d kills, ms\tmin\tmedian\tp90\tmax\tover %d\t\n", f.name, len(f.kills),
		slowFailover.Milliseconds())
	for _, r := range []struct {
		figure string
		of     func(killResult) time.Duration
	}{
		{"next ADD, at either survivor", func(k killResult) time.Duration { return slices.Min(k.add[:]) }},
		{"next ADD, at both", func(k killResult) time.Duration { return slices.Max(k.add[:]) }},
		{"next GET, at either survivor", func(k killResult) time.Duration { return slices.Min(k.get[:]) }},
		{"next GET, at both", func(k killResult) time.Duration { return slices.Max(k.get[:]) }},
	} {
		var list []time.Duration
		slow := 0
		for _, k := range f.kills {
			d := r.of(k)
			if list = append(list, d); d > slowFailover {
				slow++
			}
		}
		slices.Sort(list)
		quantile := func(q float64) float64 { return float64(list[int(q*float64(len(list)-1))].Microseconds()) / 1e3 }
		fmt.Fprintf(w, "%s\t%.0f\t%.0f\t%.0f\t%.0f\t%d\t\n", r.figure,
			quantile(0), quantile(0.5), quantile(0.9), quantile(1), slow)
	}
	w.Flush()
	for i, k := range f.kills {
		if k.slowest() > slowFailover {
			fmt.Fprintf(&out, "kill %d: %v\n", i+1, &k)
		}
	}
	return out.String()
}
