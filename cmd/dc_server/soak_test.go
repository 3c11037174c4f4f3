package main

import (
	"context"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// soakTime names the environment variable that sets the duration of TestSoak. "make soak" sets it.
const soakTime = "DISTCACHE_SOAK"

// TestSoak kills, stops and freezes random subsets of a three-node cluster under load, for the duration in
// $DISTCACHE_SOAK. After each round it checks that every acknowledged write is present.
func TestSoak(t *testing.T) {
	d, err := time.ParseDuration(os.Getenv(soakTime))
	if err != nil {
		t.Skipf("%s says for how long, 10m for example; make soak sets it", soakTime)
	}
	ctx, cancel := context.WithTimeout(t.Context(), d+5*time.Minute)
	defer cancel()
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	servers := newCluster(t, ctx, processConfig(t), 3)
	rounds := 0
	for began := time.Now(); time.Since(began) < d; rounds++ {
		ledger, stop := startLoad(t, ctx, servers)
		waitAcknowledged(t, ledger, 50+r.Uint64N(300))
		for range 1 + r.IntN(4) {
			injectFault(t, ctx, r, servers)
			waitAcknowledged(t, ledger, 1+r.Uint64N(200))
		}
		stop()
		if _, err := daemons.Leader(ctx, servers); err != nil {
			t.Fatal(err)
		}
		verify(t, ctx, ledger, servers...)
	}
	t.Logf("%d rounds", rounds)
}

// injectFault freezes, stops or kills a random subset of the servers, and then resumes or restarts them.
func injectFault(t *testing.T, ctx context.Context, r *rand.Rand, servers daemons.Cluster) {
	t.Helper()
	victims := make(daemons.Cluster, 0, len(servers))
	for _, i := range r.Perm(len(servers))[:1+r.IntN(len(servers))] {
		victims = append(victims, servers[i])
	}
	// Wait a random time, so that the fault hits at an arbitrary point of the workload.
	<-time.After(time.Duration(r.IntN(300)) * time.Millisecond)
	switch r.IntN(4) {
	case 0:
		for _, s := range victims {
			testutil.OK(t, s.Freeze())
		}
		<-time.After(time.Duration(r.IntN(3000)) * time.Millisecond)
		for _, s := range victims {
			testutil.OK(t, s.Signal(syscall.SIGCONT))
		}
		return
	case 1:
		for _, s := range victims {
			testutil.OK(t, s.Stop())
		}
	default:
		victims.Kill()
	}
	for _, s := range victims {
		<-time.After(time.Duration(r.IntN(300)) * time.Millisecond)
		testutil.OK(t, s.Start())
	}
}
