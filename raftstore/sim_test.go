package raftstore

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
)

// The simulation: whole clusters in this process, with Raft's times at a tenth or less, on a network, disks and clocks
// that fail. Each schedule takes about a second, mostly waiting; several run at the same time.
//
//	make sim SIM=10m                 as many schedules as there is time for: a line for each that fails, then counts
//	SIM_SEED=7 make sim              one schedule, with what happens to the nodes and what they log
//	SIM_FAULTS=kill,cut make sim     only these kinds of faults; with a - before it, all but that one
//	SIM_WORKLOADS=queue,append       only these workloads for the Redis clients; see package internal/testkit/workload
//	SIM_CLOCK=fake                   on the clock of testing/synctest, where computing takes no time
//	SIM_PARALLEL=8, SIM_COUNT=100    how many run at the same time; how many in all
//	SIM_STORY=1                      with each that fails: the calls on the id that broke a rule, or nodes' logs
//
// "go test" runs the few schedules of TestSimShort, on the fake clock.
// "make sim-mutants" takes safety mechanisms away, and shows that the rules are broken for which each is there.
//
// A schedule is the faults with their times, and the calls of the clients: it follows from its seed. How goroutines are
// interleaved does not, so that a seed may have to be replayed a few times: SIM_COUNT=20 with it.
//
// What there is:
//
//	sim_net_test.go, sim_conn_test.go    the network: links that are cut, hold, lose, delay by kind and size, refuse
//	sim_disk_test.go                     disks for the Raft log and votes, which keep what was synced, and hang
//	sim_node_test.go                     machines on which a node is started, killed, wiped, restored
//	sim_run_test.go                      a schedule: its queue of actions, its end
//	sim_busy_test.go                     how busy the machine is: then everything takes longer
//	sim_faults_test.go                   the kinds of faults, by name: a new one is a function in the table there
//	sim_member_test.go                   those that change the membership, or make a node lose what it has
//	sim_recover_test.go                  those that concern all nodes: they move, or lose their majority
//	sim_rollback_test.go                 disks go back to snapshots; these schedules have a rule of their own
//	sim_operator_test.go                 running copies of directories; one node that becomes three
//	sim_scripts_test.go                  several faults in a certain order, as past bugs needed them
//	sim_client_test.go                   clients, and the story of each id
//	sim_records_test.go                  their calls on records, with conditions
//	sim_accounts_test.go                 clients that change several records at once
//	sim_counter_test.go                  clients that change one record all the time, as commands of Redis do
//	sim_redis_test.go                    Redis clients of every node and of two proxies
//	sim_all_test.go                      what concerns all ids: CLEAR, flush, backup and restore
//	sim_seal_test.go                     keys of which data are sealed, and that change
//	package internal/testkit/lincheck              whether a story can be true (linearizability, with sessions that expire)
//	sim_watch_test.go                    one leader a term; equal entries and states at equal indexes
//
// A schedule keeps to what the store promises: only one node at a time loses what it had synced, and only when all
// others are up and vote (sim.whole). What fails names a rule: "two leaders", "another entry", "another state", "stale
// read", "session lost", "expired returned", "not linearizable" (none of these three explains the answers), "version
// used twice", "over the limit", "backup", "restore", "removed", "does not answer", "start", "ended", "goroutines",
// "copy runs", "harmed by a copy", "split", "diverged silently", "false divergence", or "simulation" for an error of
// its own. Package internal/testkit/workload has the rules of the Redis clients.

// simOptions are the settings that the schedules of a run share.
type simOptions struct {
	kinds     []string // of faults
	workloads []string // for the Redis clients
	maxFaults int      // per schedule; 0 means no limit
	verbose   bool
	pulse     *pulse // measures the load for schedules on the real clock; nil selects the fake clock of synctest
}

// newSimOptions returns options for the fake clock. Both lists are separated by commas.
func newSimOptions(t *testing.T, faults, workloads string) simOptions {
	t.Helper()
	kinds, err := simKinds(faults)
	testutil.OK(t, err)
	opts := simOptions{kinds: kinds, workloads: strings.FieldsFunc(workloads, func(r rune) bool { return r == ',' })}
	for _, name := range opts.workloads {
		if !slices.Contains(workload.Names(), name) {
			t.Fatalf("unknown workload %q: choose from %v", name, workload.Names())
		}
	}
	return opts
}

// A simCount counts schedules and what happened in them.
type simCount struct {
	mu              sync.Mutex
	schedules       int
	failed          int
	starved         int // not judged by whether all nodes answer: the machine was too busy
	faults          map[string]int
	calls, answered int64
	moves           int // between accounts
	results         workload.Results
}

// TestSimShort runs a few schedules on the fake clock, where no result depends on the speed or load of the machine.
func TestSimShort(t *testing.T) {
	for _, c := range []struct {
		seed              uint64
		maxFaults         int
		faults, workloads string
	}{
		{1, 0, simLeftOut, ""},
		{2, 3, simLeftOut, ""},
		{3, 0, simLeftOut, ""},
		{4, 0, simLeftOut, ""},
		{5, 3, "wipe,join", "append,flush,noop"},
		{8, 1, "resend", "append,queue,drain"},
		{7, 3, "transfer,delay", "seat,dbsize,rename,pipeline"},
	} {
		t.Run(fmt.Sprint("seed ", c.seed), func(t *testing.T) {
			t.Parallel()
			var total simCount
			opts := newSimOptions(t, c.faults, c.workloads)
			opts.kinds = slices.DeleteFunc(opts.kinds, isRollback) // TestRollback has these cases
			opts.maxFaults = c.maxFaults
			s := runSim(t, c.seed, opts, &total)
			if s.broken() != "" {
				t.Error(s.broken())
			}
			if c.workloads != "" && len(s.workloads) == 0 {
				t.Error("the schedule has no Redis clients: choose another seed")
			}
			t.Log(&total.results)
			testutil.OK(t, total.results.Verdicts.Err())
		})
	}
}

func TestSim(t *testing.T) {
	long, err := time.ParseDuration(os.Getenv("SIM"))
	if os.Getenv("SIM") != "" && err != nil {
		t.Fatal(err)
	}
	count, parallel := envNumber("SIM_COUNT", 0), envNumber("SIM_PARALLEL", 5)
	first, one := uint64(1), os.Getenv("SIM_SEED") != ""
	deadline := time.Now().Add(time.Hour)
	switch {
	case one:
		first, count, parallel = uint64(envNumber("SIM_SEED", 0)), max(count, 1), 1
	case long > 0:
		first, deadline = uint64(time.Now().Unix()%1e5)*1e5, time.Now().Add(long)
		count = envNumber("SIM_COUNT", 1<<31)
	case count == 0:
		t.Skip("SIM says for how long; make sim sets it")
	}
	workloads := cmp.Or(os.Getenv("SIM_WORKLOADS"), strings.Join(workload.Names(), ","))
	opts := newSimOptions(t, os.Getenv("SIM_FAULTS"), workloads)
	if opts.verbose = one; os.Getenv("SIM_CLOCK") != "fake" {
		opts.pulse = startPulse(t)
	}
	total := &simCount{}
	var begun atomic.Int64
	var wg sync.WaitGroup
	start, cpu := time.Now(), cpuTime()
	for range parallel {
		wg.Go(func() {
			for time.Now().Before(deadline) {
				i := begun.Add(1) - 1
				if i >= int64(count) {
					return
				}
				seed := first + uint64(i)
				if one {
					seed = first
				}
				if broken := runSim(t, seed, opts, total).broken(); broken != "" {
					t.Errorf("seed %d %s", seed, broken)
				}
			}
		})
	}
	wg.Wait()
	took := time.Since(start)
	n := max(1, total.schedules)
	t.Logf("%d schedules in %s, %d failed, %d on too busy a machine; %.1f a second, %.2f s of CPU time each; "+
		"%d calls, %d answered, %d moves between accounts; faults: %s",
		total.schedules, took.Round(time.Second), total.failed, total.starved, float64(total.schedules)/took.Seconds(),
		(cpuTime()-cpu).Seconds()/float64(n), total.calls, total.answered, total.moves, total.list())
	t.Log(&total.results)
	testutil.OK(t, total.results.Verdicts.Err())
}

func (c *simCount) list() string {
	var list []string
	for _, k := range slices.Sorted(maps.Keys(c.faults)) {
		list = append(list, fmt.Sprintf("%s %d", k, c.faults[k]))
	}
	return strings.Join(list, ", ")
}

func envNumber(name string, otherwise int) int {
	n, err := strconv.Atoi(os.Getenv(name))
	if err != nil {
		return otherwise
	}
	return n
}

func cpuTime() time.Duration {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
