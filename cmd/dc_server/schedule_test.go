package main

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/lincheck"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// These environment variables configure TestSchedules. "make soak" sets them.
const (
	scheduleCount = "SOAK_COUNT" // scheduleCount sets the number of random fault schedules to run.
	// scheduleSeed sets the seed of the first schedule. A failing schedule prints its seed.
	scheduleSeed = "SOAK_SEED"
)

const (
	scheduleTime = 20 * time.Second
	// scheduleEarly and scheduleLate are the tolerances for expiry: a session may appear to expire this much too early
	// or too late. On a busy machine, the test cannot measure time more precisely.
	scheduleEarly, scheduleLate = 200 * time.Millisecond, time.Second
)

// TestSchedules injects a random sequence of faults (a schedule) into a cluster of three real processes, and checks
// that the results seen by clients are linearizable. Redis clients also run the workloads of package workload, directly
// and through dc_client.
//
// SOAK_COUNT=1 SOAK_SEED=n repeats a schedule, with the same faults in the same order and the same client choices. The
// seed does not determine how the processes interleave. Odd seeds use -raft-log wal.
func TestSchedules(t *testing.T) {
	count, err := strconv.Atoi(os.Getenv(scheduleCount))
	if err != nil {
		t.Skipf("%s says how many schedules; make soak sets it", scheduleCount)
	}
	first, err := strconv.ParseUint(os.Getenv(scheduleSeed), 10, 64)
	if err != nil {
		first = uint64(time.Now().Unix())
	}
	programs, err := testutil.Programs(t.TempDir(), "dc_client")
	testutil.OK(t, err)
	var results workload.Results
	for i := range uint64(count) {
		t.Run(strconv.FormatUint(first+i, 10), func(t *testing.T) { runSchedule(t, first+i, programs, &results) })
	}
	t.Log(&results)
	testutil.OK(t, results.Verdicts.Err())
}

// A schedule is one run of TestSchedules: a cluster, its clients, and the random source that selects the faults.
type schedule struct {
	t       *testing.T
	ctx     context.Context
	rng     *rand.Rand
	servers daemons.Cluster
	disks   []nodeDisk // disks holds each node's disk. It is nil if the test cannot mount disks.
	logKind string     // logKind is the value of -raft-log for all nodes.
	history *history
}

func runSchedule(t *testing.T, seed uint64, programs string, results *workload.Results) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cfg := processConfig(t)
	s := &schedule{t: t, ctx: ctx, rng: rand.New(rand.NewPCG(seed, 0)), disks: mountNodeDisks(t, cfg, "n1", "n2", "n3"),
		logKind: []string{"bolt", "wal"}[seed%2]}
	var err error
	s.servers, err = daemons.NewCluster(cfg, 3)
	testutil.OK(t, err)
	s.setClusterFlags()
	startAll(t, s.servers)
	s.waitHealthy()
	s.history = newHistory(seed, s.servers)
	stop, finishRedis := s.history.run(), s.startRedis(programs, results)
	var done []string
	for began := time.Now(); time.Since(began) < scheduleTime; {
		f := faults[s.rng.IntN(len(faults))]
		done = append(done, f.name)
		t.Logf("%5.1f s: %s", time.Since(began).Seconds(), f.name)
		randomPause(s.rng, 500)
		f.happens(s)
		s.waitHealthy()
	}
	stop()
	finishRedis()
	s.history.readAll(ctx, t)
	calls, unknown := s.history.check(&results.Verdicts, func(what string, ops []lincheck.Op) {
		t.Errorf("seed %d (%s): %s:%s", seed, strings.Join(done, " "), what, lincheck.FormatHistory(ops))
	})
	t.Logf("%d calls, %d of unknown outcome; %d moves between accounts", calls, unknown, s.history.accounts.Moves())
}

// randomPause sleeps for a random time shorter than maxMillis milliseconds, so that the next fault happens at an
// arbitrary moment.
func randomPause(rng *rand.Rand, maxMillis int) {
	<-time.After(time.Duration(rng.IntN(maxMillis)) * time.Millisecond)
}

// waitHealthy waits until every node is a voter and knows the leader.
func (s *schedule) waitHealthy() {
	s.t.Helper()
	testutil.Until(s.t, func() error {
		for _, n := range s.servers {
			st, err := n.Status(s.ctx)
			if err != nil {
				if died := n.Died(); died != nil {
					s.t.Fatal(died)
				}
				return err
			}
			if !st.Voter || st.Leader == "" {
				return notHealthyError(n.Name)
			}
		}
		return nil
	})
}

// A nodeDisk is a file system mounted for one node, which a test can fill or slow down.
type nodeDisk struct {
	dir  string
	slow *atomic.Bool
}

type notHealthyError string

func (e notHealthyError) Error() string {
	return string(e) + " is not yet a voter in a healthy cluster"
}

// wipe empties the data directory of n, which must not be running.
func (s *schedule) wipe(n *daemons.Server) {
	files, err := filepath.Glob(filepath.Join(n.Dir, "*"))
	testutil.OK(s.t, err)
	for _, f := range files {
		testutil.OK(s.t, os.RemoveAll(f))
	}
}
