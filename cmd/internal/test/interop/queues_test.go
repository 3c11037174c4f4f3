package interop

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/jobqueue"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestJobQueues checks that Sidekiq and BullMQ run every job exactly once, with a large backlog and while the leader is
// killed, and that sessions can be written beside the workers. The test does not run in parallel with other tests,
// because it keeps all CPUs busy.
func TestJobQueues(t *testing.T) {
	needs(t)
	for _, framework := range jobqueue.Frameworks() {
		t.Run(framework.Name, func(t *testing.T) {
			needs(t, framework.Needs...)
			if err := framework.Install(t.Context(), t.TempDir()); err != nil {
				testutil.Missing(t, "%v", err)
			}
			f := newTestCluster(t, 3, 2, "-timeout", "30s") // an election can take long on a busy machine
			q := &jobqueue.Queue{Framework: framework, Backlog: 100_000, WorkersAt: f.places[0].redis,
				OthersAt: f.places[1].redis, Stderr: t.Output()}
			testutil.OK(t, q.Fill(t.Context()))
			testutil.OK(t, q.Work(t.Context(), func(workers *jobqueue.Workers) error {
				for range 30 {
					_, err := workers.Await(10, 0)
					testutil.OK(t, err)
					if reply := redisCommand(q.OthersAt, "SET", "session", strings.Repeat("x", 500)); reply != "OK" {
						t.Errorf("a session write failed: %s", reply)
					}
				}
				f.waitForLeader(t).Kill()
				_, err := workers.Await(300, 0)
				return err
			}))
			testutil.OK(t, q.Check(t.Context()))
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
