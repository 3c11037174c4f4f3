package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire"
)

// serverModeEnv makes this test binary run as dc_server: real processes, under the race detector if the tests are.
const serverModeEnv = "DC_SERVER_TEST_PROCESS"

// environment has it so. The race detector would have every process wait for a second before it ends.
var serverEnv = []string{serverModeEnv + "=1", "GORACE=atexit_sleep_ms=0"}

func TestMain(m *testing.M) {
	if os.Getenv(serverModeEnv) != "" {
		main()
		return
	}
	// Without -parallel, more tests run at the same time than elsewhere: they mostly wait for processes.
	flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
	os.Exit(m.Run())
}

// crashes is how often each crash test kills; with a log that is not the default kind, a few times.
var (
	crashes    = testutil.Times(4, 10)
	crashesWAL = testutil.Times(2, 3)
)

func processConfig(t *testing.T) procs.Config {
	t.Helper()
	self, err := os.Executable()
	testutil.OK(t, err)
	return procs.Config{Program: []string{self}, Env: serverEnv, Dir: t.TempDir()}
}

// startAll starts the servers, kills them when the test ends, and shows what they said if it failed.
func startAll(t *testing.T, servers []*procs.Server) {
	t.Helper()
	t.Cleanup(func() {
		for _, s := range servers {
			s.Kill()
			if t.Failed() {
				t.Logf("%s said:\n%s", s.Name, s.Log())
			}
		}
	})
	for _, s := range servers {
		testutil.OK(t, s.Start())
	}
}

// bounded is the context of a test that starts processes.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// cluster starts three nodes with these flags, and waits until they serve.
func startCluster(t *testing.T, flags ...string) (context.Context, []*procs.Server) {
	t.Helper()
	ctx := testContext(t)
	return ctx, newCluster(t, ctx, processConfig(t), 3, flags...)
}

// startStableCluster is like cluster, for tests that need the leader to stay the leader. Long timeouts keep a busy machine
// from causing an election. A leader that is killed is still replaced at once, because its port refuses connections.
func startStableCluster(t *testing.T, flags ...string) (context.Context, []*procs.Server) {
	t.Helper()
	return startCluster(t, stableFlags(flags...)...)
}

// steady returns flags followed by the flags of a startStableCluster.
func stableFlags(flags ...string) []string {
	return append(slices.Clip(flags), "-heartbeat", "10s", "-slow-disk", "9s")
}

func newCluster(t *testing.T, ctx context.Context, cfg procs.Config, n int, flags ...string) []*procs.Server {
	t.Helper()
	servers, err := procs.NewCluster(cfg, n, flags...)
	testutil.OK(t, err)
	startAll(t, servers)
	waitLeader(t, ctx, servers...)
	return servers
}

// restart kills all servers before it starts the first one again.
func restartAll(t *testing.T, servers []*procs.Server) {
	t.Helper()
	for _, s := range servers {
		s.Kill()
	}
	for _, s := range servers {
		testutil.OK(t, s.Start())
	}
}

// load runs a ledger against the servers until the returned function is called, which fails the test when an answer
// was wrong.
func startLoad(t *testing.T, ctx context.Context, servers []*procs.Server) (*loadtest.Ledger, func()) {
	t.Helper()
	var addresses []wire.Address
	for _, s := range servers {
		addresses = append(addresses, s.Listen)
	}
	ledger, err := loadtest.NewLedger(loadtest.LedgerConfig{Addresses: addresses, Writers: 2 * len(addresses),
		Pause: 2 * time.Millisecond}) // several such tests run at the same time
	testutil.OK(t, err)
	run, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- ledger.Run(run) }()
	return ledger, func() {
		t.Helper()
		cancel()
		testutil.OK(t, <-done)
	}
}

// acknowledged waits until n more ADDs have been acknowledged.
func waitAcknowledged(t *testing.T, ledger *loadtest.Ledger, n uint64) {
	t.Helper()
	goal := ledger.Counts().Added + n
	testutil.Until(t, func() error {
		if added := ledger.Counts().Added; added < goal {
			return fmt.Errorf("%d of %d sessions acknowledged", added, goal)
		}
		return nil
	})
}

func verify(t *testing.T, ctx context.Context, ledger *loadtest.Ledger, servers ...*procs.Server) {
	t.Helper()
	for _, s := range servers {
		if err := ledger.Verify(ctx, s.Listen); err != nil {
			t.Fatalf("through %s: %v", s.Name, err)
		}
	}
}

func TestKillSingleNode(t *testing.T)    { killSingleNode(t, crashes) }
func TestKillSingleNodeWAL(t *testing.T) { killSingleNode(t, crashesWAL, "-raft-log", "wal") }

func killSingleNode(t *testing.T, crashes int, flags ...string) {
	t.Parallel()
	ctx := testContext(t)
	s, err := procs.NewServer(processConfig(t), "one")
	testutil.OK(t, err)
	s.Flags(flags...)
	servers := []*procs.Server{s}
	startAll(t, servers)
	ledger, stop := startLoad(t, ctx, servers)
	for range crashes {
		waitAcknowledged(t, ledger, 200)
		s.Kill()
		testutil.OK(t, s.Start())
	}
	waitAcknowledged(t, ledger, 1)
	stop()
	verify(t, ctx, ledger, s)
	c := ledger.Counts()
	t.Logf("%d acknowledged, %d removed, %d of unknown fate", c.Added, c.Removed, c.Unknown)
}

func TestKillLeader(t *testing.T)    { killLeader(t, crashes) }
func TestKillLeaderWAL(t *testing.T) { killLeader(t, crashesWAL, "-raft-log", "wal") }

func killLeader(t *testing.T, crashes int, flags ...string) {
	t.Parallel()
	ctx, servers := startCluster(t, flags...)
	ledger, stop := startLoad(t, ctx, servers)
	waitAcknowledged(t, ledger, 100)
	for range crashes {
		leader := waitLeader(t, ctx, servers...)
		ledger.ResetGap()
		leader.Kill()
		waitAcknowledged(t, ledger, 100)
		t.Logf("killed %s: %v without an answer", leader.Name, ledger.LongestGap())
		testutil.OK(t, leader.Start())
	}
	stop()
	verify(t, ctx, ledger, servers...)

	restartAll(t, servers)
	waitLeader(t, ctx, servers...)
	verify(t, ctx, ledger, servers...)
	c := ledger.Counts()
	t.Logf("%d acknowledged, %d removed, %d of unknown fate", c.Added, c.Removed, c.Unknown)
}

// SIGTERM hands leadership over first: nothing is lost, and nobody waits for an election.
func TestStopLeader(t *testing.T) {
	t.Parallel()
	ctx, servers := startCluster(t)
	ledger, stop := startLoad(t, ctx, servers)
	waitAcknowledged(t, ledger, 100)
	for range 3 {
		leader := waitLeader(t, ctx, servers...)
		ledger.ResetGap()
		testutil.OK(t, leader.Stop())
		waitAcknowledged(t, ledger, 100)
		t.Logf("stopped %s: %v without an answer", leader.Name, ledger.LongestGap())
		testutil.OK(t, leader.Start())
	}
	stop()
	verify(t, ctx, ledger, servers...)
}
