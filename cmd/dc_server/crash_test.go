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

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/durability"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// serverModeEnv is the environment variable that makes this test binary run as dc_server. Tests use it to start real
// server processes, which run under the race detector if the tests do.
const serverModeEnv = "DC_SERVER_TEST_PROCESS"

// serverEnv is the environment that makes the test binary run as dc_server. It also disables the race detector's
// one-second sleep at process exit.
var serverEnv = []string{serverModeEnv + "=1", "GORACE=atexit_sleep_ms=0"}

func TestMain(m *testing.M) {
	if os.Getenv(serverModeEnv) != "" {
		main()
		return
	}
	// Double the default of -parallel, because these tests mostly wait for other processes.
	flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
	os.Exit(m.Run())
}

// These variables set how many times each crash test kills servers. The first applies to the default kind of Raft log,
// and the second to -raft-log wal.
var (
	crashes    = testutil.Times(4, 10)
	crashesWAL = testutil.Times(2, 3)
)

func processConfig(t *testing.T) daemons.Config {
	t.Helper()
	realclock.Check(t)
	self, err := os.Executable()
	testutil.OK(t, err)
	return daemons.Config{Program: []string{self}, Env: serverEnv, Dir: t.TempDir()}
}

// startAll starts the servers and kills them when the test ends. If the test failed, it logs their output.
func startAll(t *testing.T, servers daemons.Cluster) {
	t.Helper()
	servers.KillOnCleanup(t)
	for _, s := range servers {
		testutil.OK(t, s.Start())
	}
}

// testContext returns a context that expires after five minutes or when the test ends.
func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// startCluster starts a three-node cluster with the given flags, and waits until it has a leader.
func startCluster(t *testing.T, flags ...string) (context.Context, daemons.Cluster) {
	t.Helper()
	ctx := testContext(t)
	return ctx, newCluster(t, ctx, processConfig(t), 3, flags...)
}

// startStableCluster is like startCluster, but uses long timeouts so that a busy test machine cannot cause an election.
// If a test kills the leader, it is still replaced at once: the followers notice that its port refuses connections.
func startStableCluster(t *testing.T, flags ...string) (context.Context, daemons.Cluster) {
	t.Helper()
	return startCluster(t, stableFlags(flags...)...)
}

// stableFlags returns flags plus long -heartbeat and -slow-disk timeouts, which keep the leader from changing on a busy
// machine.
func stableFlags(flags ...string) []string {
	return append(slices.Clip(flags), "-heartbeat", "10s", "-slow-disk", "9s")
}

func newCluster(t *testing.T, ctx context.Context, cfg daemons.Config, n int, flags ...string) daemons.Cluster {
	t.Helper()
	servers, err := daemons.NewCluster(cfg, n, flags...)
	testutil.OK(t, err)
	startAll(t, servers)
	waitLeader(t, ctx, servers...)
	return servers
}

// restartAll kills all the servers, and then starts them all again.
func restartAll(t *testing.T, servers daemons.Cluster) {
	t.Helper()
	servers.Kill()
	for _, s := range servers {
		testutil.OK(t, s.Start())
	}
}

// startLoad starts a background workload against the servers, and returns the ledger that records which writes were
// acknowledged. The returned function stops the workload, and fails the test if any response was wrong.
func startLoad(t *testing.T, ctx context.Context, servers daemons.Cluster) (*durability.Ledger, func()) {
	t.Helper()
	var addresses []wire.Address
	for _, s := range servers {
		addresses = append(addresses, s.Listen)
	}
	ledger, err := durability.NewLedger(durability.LedgerConfig{Addresses: addresses, Writers: 2 * len(addresses),
		Pause: 2 * time.Millisecond}) // The pause limits CPU use, since several tests run in parallel.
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

// waitAcknowledged waits until the ledger of the background workload has recorded n more acknowledged ADD requests.
func waitAcknowledged(t *testing.T, ledger *durability.Ledger, n uint64) {
	t.Helper()
	goal := ledger.Counts().Added + n
	testutil.Until(t, func() error {
		if added := ledger.Counts().Added; added < goal {
			return fmt.Errorf("%d of %d sessions acknowledged", added, goal)
		}
		return nil
	})
}

func verify(t *testing.T, ctx context.Context, ledger *durability.Ledger, servers ...*daemons.Server) {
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
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	s, err := daemons.NewServer(processConfig(t), "one")
	testutil.OK(t, err)
	s.Flags(flags...)
	servers := daemons.Cluster{s}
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
	t.Logf("%d acknowledged, %d removed, %d with unknown outcome", c.Added, c.Removed, c.Unknown)
}

func TestKillLeader(t *testing.T) {
	testutil.LargeButRaced(t)
	killLeader(t, crashes)
}

func TestKillLeaderWAL(t *testing.T) {
	testutil.Large(t)
	killLeader(t, crashesWAL, "-raft-log", "wal")
}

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
		t.Logf("killed %s: %v without a response", leader.Name, ledger.LongestGap())
		testutil.OK(t, leader.Start())
	}
	stop()
	verify(t, ctx, ledger, servers...)

	restartAll(t, servers)
	waitLeader(t, ctx, servers...)
	verify(t, ctx, ledger, servers...)
	c := ledger.Counts()
	t.Logf("%d acknowledged, %d removed, %d with unknown outcome", c.Added, c.Removed, c.Unknown)
}

// TestStopLeader checks that stopping the leader with SIGTERM under load loses no acknowledged write. The leader
// transfers leadership first, so clients do not wait for an election.
func TestStopLeader(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx, servers := startCluster(t)
	ledger, stop := startLoad(t, ctx, servers)
	waitAcknowledged(t, ledger, 100)
	for range 3 {
		leader := waitLeader(t, ctx, servers...)
		ledger.ResetGap()
		testutil.OK(t, leader.Stop())
		waitAcknowledged(t, ledger, 100)
		t.Logf("stopped %s: %v without a response", leader.Name, ledger.LongestGap())
		testutil.OK(t, leader.Start())
	}
	stop()
	verify(t, ctx, ledger, servers...)
}
