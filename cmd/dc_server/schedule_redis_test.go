package main

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/proxy"
)

// redisClientTimeout is twice the longest timeout of a server, as workload.Config requires.
const redisClientTimeout = 2 * proxy.DefaultTimeout

// startRedis starts a dc_client proxy, and runs every Redis workload against both the proxy and the nodes. The first
// parameter is the directory that holds the dc_client binary. Call the returned function once the cluster has recovered
// from all injected faults.
func (s *schedule) startRedis(programs string, results *workload.Results) (finish func()) {
	cfg := workload.Config{Seed: s.history.seed, Timeout: redisClientTimeout, Pause: 20 * time.Millisecond,
		Gate: s.history.calls.RLocker(), Results: results,
		Fail: func(rule, format string, args ...any) {
			s.t.Errorf("seed %d: %s: %s", s.history.seed, rule, fmt.Sprintf(format, args...))
		}}
	for _, n := range s.servers {
		s.awaitLevel(n)
		cfg.Endpoints = append(cfg.Endpoints, redisEndpoint(n.Name, redisSocket(n)))
	}
	dir := testutil.ShortDir(s.t)
	socket := filepath.Join(dir, "redis")
	proxy := s.servers.Proxy("proxy", programs, "-allow-flush", "-listen", "UNIX:"+filepath.Join(dir, "own"),
		"-redis", "UNIX:"+socket)
	testutil.OK(s.t, proxy.Start())
	proxy.KillOnCleanup(s.t)
	// The proxy comes first, because no fault freezes it.
	cfg.Endpoints = slices.Insert(cfg.Endpoints, 0, redisEndpoint(proxy.Name, socket))

	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		// Leave out the workload whose megabytes would delay all the others, which run at the same time.
		names := slices.DeleteFunc(workload.Names(), func(name string) bool { return name == workload.Staged })
		workload.Run(ctx, cfg, workload.WithoutStarvation(names)...)
	}()
	stop := func() {
		cancel()
		<-done
	}
	s.t.Cleanup(stop) // stops the workloads if the test fails early
	return func() {
		stop()
		// Run the workload that checks for starved clients after all the others have stopped. ctx is already canceled,
		// so it runs just one round.
		workload.Run(ctx, cfg, workload.Starvation)
		testutil.OK(s.t, proxy.Died())
	}
}

// awaitLevel waits until node n reports that the cluster has switched to the newest data format that this build
// supports.
func (s *schedule) awaitLevel(n *daemons.Server) {
	testutil.Eventually(s.t, n.Name+" is at this build's level", func() bool {
		st, err := n.Status(s.ctx)
		return err == nil && st.Level > 0 && st.Level == st.ReadsLevel
	})
}

func redisEndpoint(name, socket string) workload.Endpoint {
	return workload.Endpoint{Name: name, Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
}
