package interop

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// The script of a job queue takes an action, a Redis port and the size of the backlog. The actions are:
//
//   - fill enqueues as many jobs as the backlog has, numbered from 0.
//   - work runs ten concurrent workers until SIGTERM. Job n enqueues job n+backlog, so the backlog keeps its size, and
//     then prints n.
//   - list prints the numbers of the waiting jobs.

const (
	smallBacklog = 100
	largeBacklog = 100_000
	measuredJobs = 300 // measuredJobs is the number of jobs over which the rate is measured.
)

// TestJobQueues checks that Sidekiq and BullMQ run every job exactly once, with a large backlog and while the leader is
// killed. It logs the job rate and the latency of concurrent session writes, but does not check them.
//
// If DISTCACHE_INTEROP_COMPARE is set, the test also measures a small backlog, and Redis with appendfsync always. The
// test does not run in parallel with other tests, because it keeps all CPUs busy.
func TestJobQueues(t *testing.T) {
	needs(t)
	bullMQ := script("bullmq_jobs.js", "node", "npm")
	bullMQ.modules = []string{"bullmq@6.7.6", "ioredis@6.2.0"}
	for _, w := range []framework{script("sidekiq_jobs.rb", "/usr/bin/ruby", "/usr/share/doc/ruby-sidekiq"), bullMQ} {
		t.Run(w.name, func(t *testing.T) {
			needs(t, w.needs...)
			w.installModules(t, t)
			onCluster := func(t *testing.T, backlog int) {
				f := newTestCluster(t, 3, 2, "-timeout", "30s") // an election can take long on a busy machine
				runQueue(t, w, backlog, f.places[0].redis, f.places[1].redis, func() { f.waitForLeader(t).Kill() })
			}
			t.Run("large backlog", func(t *testing.T) { onCluster(t, largeBacklog) })
			if os.Getenv("DISTCACHE_INTEROP_COMPARE") == "" {
				return
			}
			t.Run("small backlog", func(t *testing.T) { onCluster(t, smallBacklog) })
			t.Run("large backlog on Redis", func(t *testing.T) {
				_, at := startDurableRedis(t)
				runQueue(t, w, largeBacklog, at, at, func() {})
			})
		})
	}
}

// startDurableRedis runs Redis with appendfsync always until the test ends, and returns its process and
// address.
func startDurableRedis(t *testing.T) (*procs.Process, string) {
	needs(t, "redis-server")
	at := freeEndpoints(t).redis
	p := &procs.Process{Name: "redis", Command: []string{"redis-server", "--bind", "127.0.0.1", "--port", port(at),
		"--dir", t.TempDir(), "--save", "", "--appendonly", "yes", "--appendfsync", "always"}}
	p.KillOnCleanup(t)
	testutil.OK(t, p.Start())
	testutil.Eventually(t, "Redis serves", func() bool { return redisCommand(at, "PING") == "PONG" })
	return p, at
}

// runQueue fills the job queue w and runs its workers, which connect to the Redis address workersAt. It calls fault
// while they work. It then checks through the address othersAt that no job was lost or duplicated.
func runQueue(t *testing.T, w framework, backlog int, workersAt, othersAt string, fault func()) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	run := func(action, at string) []string {
		cmd := w.cmd(ctx, action, port(at), strconv.Itoa(backlog))
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v", action, err)
		}
		return strings.Fields(string(out))
	}
	began := time.Now()
	run("fill", othersAt)
	t.Logf("enqueued %d jobs in %.1f s", backlog, time.Since(began).Seconds())

	workers := w.cmd(ctx, "work", port(workersAt), strconv.Itoa(backlog))
	workers.Stderr = t.Output()
	stdout, err := workers.StdoutPipe()
	testutil.OK(t, err)
	testutil.OK(t, workers.Start())
	defer func() {
		cancel()
		_ = workers.Wait() // This only cleans up after a failure. The exit status is checked below.
	}()
	var done []string
	lines := bufio.NewScanner(stdout)
	await := func(jobs int) {
		for range jobs {
			if !lines.Scan() {
				t.Fatalf("the workers stopped after %d jobs", len(done))
			}
			done = append(done, lines.Text())
		}
	}
	await(measuredJobs / 5) // warm up
	began = time.Now()
	stopWriting := writeSessions(ctx, t, othersAt)
	defer stopWriting()
	await(measuredJobs)
	rate := measuredJobs / time.Since(began).Seconds()
	t.Logf("%.0f jobs per second; the median session write took %v", rate, stopWriting().Round(100*time.Microsecond))
	fault()
	await(measuredJobs)
	testutil.OK(t, workers.Process.Signal(syscall.SIGTERM))
	for lines.Scan() {
		done = append(done, lines.Text())
	}
	testutil.OK(t, workers.Wait())
	testutil.OK(t, checkJobs(backlog, done, run("list", othersAt)))
}

// writeSessions writes a session to the Redis address at every few milliseconds. The returned function stops the
// writes and returns their median latency. It may be called more than once.
func writeSessions(ctx context.Context, t *testing.T, at string) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	var latencies []time.Duration
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for again := true; again; again = ctx.Err() == nil {
			began := time.Now()
			if reply := redisCommand(at, "SET", "session", strings.Repeat("x", 500), "EX", "60"); reply != "OK" {
				t.Errorf("a session write failed: %s", reply)
			}
			latencies = append(latencies, time.Since(began))
			time.Sleep(10 * time.Millisecond)
		}
	}()
	return func() time.Duration {
		cancel()
		<-stopped
		slices.Sort(latencies)
		return latencies[len(latencies)/2]
	}
}

// checkJobs checks that each job that was enqueued is either done or waiting, and occurs only once. The enqueued jobs
// are the initial backlog and the successor of each job that is done.
func checkJobs(backlog int, done, waiting []string) error {
	balance := make(map[string]int) // by job number: times found minus times enqueued
	for n := range backlog {
		balance[strconv.Itoa(n)]--
	}
	for _, job := range done {
		n, err := strconv.Atoi(job)
		if err != nil {
			return fmt.Errorf("unexpected output from the workers: %q", job)
		}
		balance[job]++
		balance[strconv.Itoa(n+backlog)]--
	}
	for _, job := range waiting {
		balance[job]++
	}
	lost, extra := 0, 0
	for _, n := range balance {
		lost, extra = lost+max(-n, 0), extra+max(n, 0)
	}
	if lost+extra > 0 {
		return fmt.Errorf("%d jobs are lost and %d are duplicated; %d are done and %d are waiting", lost, extra,
			len(done), len(waiting))
	}
	return nil
}
