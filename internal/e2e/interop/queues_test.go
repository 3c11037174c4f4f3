package interop

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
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
	measuredJobs = 300 // measuredJobs is the least number of jobs over which a rate is measured.
	// measuredTime is the least time over which a rate is measured for a comparison.
	measuredTime = 10 * time.Second
	// queueTimeout limits the wait for each step of a job queue's script.
	queueTimeout = 5 * time.Minute
)

func queueFrameworks() []framework {
	bullMQ := script("bullmq_jobs.js", "node", "npm")
	bullMQ.modules = []string{"bullmq@6.7.6", "ioredis@6.2.0"}
	return []framework{script("sidekiq_jobs.rb", "/usr/bin/ruby", "/usr/share/doc/ruby-sidekiq"), bullMQ}
}

// TestJobQueues checks that Sidekiq and BullMQ run every job exactly once, with a large backlog and while the leader is
// killed. It logs the job rate and the latency of concurrent session writes, but does not check them.
//
// If DISTCACHE_INTEROP_COMPARE is set, the test measures for ten seconds, and also measures a small backlog, and Redis
// with appendfsync always. The test does not run in parallel with other tests, because it keeps all CPUs busy.
func TestJobQueues(t *testing.T) {
	needs(t)
	for _, w := range queueFrameworks() {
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
	var duration time.Duration
	if os.Getenv("DISTCACHE_INTEROP_COMPARE") != "" {
		duration = measuredTime
	}
	q := fillQueue(t, w, backlog, workersAt, othersAt)
	workers := q.startWorkers(t)
	rate, write := workers.measure(t, duration)
	t.Logf("%.0f jobs per second; the median session write took %v", rate, write.Round(100*time.Microsecond))
	fault()
	workers.await(t, measuredJobs, 0)
	workers.stop(t)
	q.check(t)
}

// A jobQueue is a queue with a constant backlog. Its workers connect to the Redis address workersAt, and all other
// clients to othersAt.
type jobQueue struct {
	framework
	backlog             int
	workersAt, othersAt string
	done                []string // the numbers of the jobs that are done
}

// fillQueue enqueues the backlog of a new job queue.
func fillQueue(t *testing.T, w framework, backlog int, workersAt, othersAt string) *jobQueue {
	q := &jobQueue{framework: w, backlog: backlog, workersAt: workersAt, othersAt: othersAt}
	began := time.Now()
	q.run(t, "fill")
	t.Logf("enqueued %d jobs in %.1f s", backlog, time.Since(began).Seconds())
	return q
}

// run executes an action of the queue's script, and returns the words that it prints.
func (q *jobQueue) run(t *testing.T, action string) []string {
	ctx, cancel := context.WithTimeout(t.Context(), queueTimeout)
	defer cancel()
	cmd := q.cmd(ctx, action, port(q.othersAt), strconv.Itoa(q.backlog))
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", action, err)
	}
	return strings.Fields(string(out))
}

// check fails the test if a job was lost or duplicated. No workers may be running.
func (q *jobQueue) check(t *testing.T) {
	testutil.OK(t, checkJobs(q.backlog, q.done, q.run(t, "list")))
}

// queueWorkers is the running process with the workers of a job queue.
type queueWorkers struct {
	queue   *jobQueue
	process *exec.Cmd
	lines   *bufio.Scanner
	kill    func()
}

// startWorkers starts the queue's workers. They are killed when the test ends, unless they have been stopped.
func (q *jobQueue) startWorkers(t *testing.T) *queueWorkers {
	ctx, kill := context.WithCancel(t.Context())
	process := q.cmd(ctx, "work", port(q.workersAt), strconv.Itoa(q.backlog))
	t.Cleanup(func() {
		kill()
		_ = process.Wait() // This only cleans up after a failure. The method stop checks the exit status.
	})
	process.Stderr = t.Output()
	stdout, err := process.StdoutPipe()
	testutil.OK(t, err)
	testutil.OK(t, process.Start())
	return &queueWorkers{q, process, bufio.NewScanner(stdout), kill}
}

// await waits until the given number of further jobs are done and the duration has passed. It returns the jobs per
// second.
func (w *queueWorkers) await(t *testing.T, jobs int, duration time.Duration) float64 {
	defer time.AfterFunc(duration+queueTimeout, w.kill).Stop()
	began, n := time.Now(), 0
	for ; n < jobs || time.Since(began) < duration; n++ {
		if !w.lines.Scan() {
			t.Fatalf("the workers stopped after %d jobs", len(w.queue.done))
		}
		w.queue.done = append(w.queue.done, w.lines.Text())
	}
	return float64(n) / time.Since(began).Seconds()
}

// measure lets the workers warm up, and then measures for at least measuredJobs jobs and the given duration. It returns
// the jobs per second, and the median latency of concurrent session writes.
func (w *queueWorkers) measure(t *testing.T, duration time.Duration) (rate float64, write time.Duration) {
	w.await(t, 1, 0) // the process has started
	w.await(t, measuredJobs/5, duration/10)
	stopWriting := writeSessions(t.Context(), t, w.queue.othersAt)
	defer stopWriting()
	rate = w.await(t, measuredJobs, duration)
	return rate, stopWriting()
}

// stop lets the workers finish their current jobs and exit.
func (w *queueWorkers) stop(t *testing.T) {
	defer time.AfterFunc(queueTimeout, w.kill).Stop()
	testutil.OK(t, w.process.Process.Signal(syscall.SIGTERM))
	for w.lines.Scan() {
		w.queue.done = append(w.queue.done, w.lines.Text())
	}
	testutil.OK(t, w.process.Wait())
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
