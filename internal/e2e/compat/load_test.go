package compat

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
	"github.com/distcache/distcache/loadtest"
	"github.com/distcache/distcache/wire"
)

const (
	// requestTimeout is the timeout of nodes and proxies during an upgrade. It is generous, so that a slow machine does
	// not make requests fail.
	requestTimeout = 30 * time.Second
	// silenceLimit is how long a node may be unresponsive before the test's proxies suspect it and send a health probe.
	silenceLimit = time.Second
	// loadPause is each client's pause between requests. It bounds the amount of data on a fast machine.
	loadPause = 2 * time.Millisecond
)

// A load is a set of clients that write through proxies while a cluster is upgraded.
type load struct {
	*upgradeCluster
	ledger   *loadtest.Ledger
	counters []*counterClient
	large    *largeCollections // large is nil unless the older version has collections but no pages.
	waiting  *waitingClients   // waiting is nil unless the older version has Redis transactions.
	stop     context.CancelFunc
	ended    chan error // ended receives one result from each group of clients when it stops.
	stalled  bool       // stalled is true if the clients ever went without a response for silenceLimit.
}

// startProxy starts the dc_client in bin, and returns its addresses for distcache's protocol and for Redis clients.
func (f *upgradeCluster) startProxy(name, bin string, flags []string) (listen wire.Address, redis string) {
	f.t.Helper()
	free, err := procs.FreeAddresses(2)
	testutil.OK(f.t, err)
	proxy := &procs.Process{Name: name, Command: append([]string{filepath.Join(bin, "dc_client"),
		"-listen", "IP:" + free[0], "-redis", "IP:" + free[1], "-timeout", requestTimeout.String()}, flags...)}
	proxy.KillOnCleanup(f.t)
	testutil.OK(f.t, proxy.Start())
	testutil.Until(f.t, func() error {
		nc, err := net.Dial("tcp", free[1])
		if err != nil {
			return errors.Join(err, proxy.Died())
		}
		defer nc.Close()
		_, err = workload.NewConn(nc, testutil.Timeout).Do("GET", "probe")
		return err
	})
	return testutil.Address(f.t, "IP:"+free[0]), free[1]
}

// startLoad starts the clients that run during an upgrade test. Some write sessions through a proxy of the older
// version. If that version supports Redis transactions, other clients run transactions through one proxy of each
// version. The parameter "after" is the directory of the newer binaries.
func (f *upgradeCluster) startLoad(after string, proxyFlags []string) *load {
	f.t.Helper()
	l := &load{upgradeCluster: f}
	listen, redis := f.startProxy("older proxy", f.bin, proxyFlags)
	if f.hasKeyspace(f.servers[0]) {
		_, laterRedis := f.startProxy("newer proxy", after, proxyFlags)
		l.counters = []*counterClient{{name: "older", address: redis}, {name: "newer", address: laterRedis}}
		l.waiting = newWaitingClients(f.t, redis, laterRedis)
		if f.newestLevel(f.servers[0]) < wideLevel {
			l.large = newLargeCollections(f.t, redis, laterRedis)
		}
	}
	var err error
	l.ledger, err = loadtest.NewLedger(loadtest.LedgerConfig{Addresses: []wire.Address{listen}, Writers: 4,
		Pause: loadPause, RequestTimeout: 2 * requestTimeout})
	testutil.OK(f.t, err)
	ctx, stop := context.WithCancel(f.ctx)
	l.stop, l.ended = stop, make(chan error, 1+len(l.counters))
	go func() { l.ended <- l.ledger.Run(ctx) }()
	for _, c := range l.counters {
		go func() { l.ended <- c.run(ctx) }()
	}
	l.waitForProgress()
	return l
}

// waitForProgress waits until every kind of client has had 20 more writes acknowledged.
func (l *load) waitForProgress() {
	l.t.Helper()
	const writes = 20
	await := func(what string, count func() int64) {
		l.t.Helper()
		goal := count() + writes
		testutil.Eventually(l.t, what+" are acknowledged", func() bool {
			if len(l.ended) > 0 {
				l.t.Fatalf("a client has stopped: %v", <-l.ended)
			}
			return count() >= goal
		})
	}
	await("sessions", func() int64 { return int64(l.ledger.Counts().Added) })
	for _, c := range l.counters {
		await("transactions through the "+c.name+" proxy", c.committed.Load)
	}
}

// step runs one step of an upgrade, and waits until the clients make progress after it.
func (l *load) step(what string, do func()) {
	l.t.Helper()
	l.ledger.ResetGap()
	do()
	l.waitForProgress()
	if l.waiting != nil {
		l.waiting.checkPops()
	}
	gap := l.ledger.LongestGap()
	l.stalled = l.stalled || gap >= silenceLimit
	l.t.Logf("%s: the longest time without a response was %v", what, gap.Round(time.Millisecond))
}

// finish stops the clients, and checks that no request failed and that every node has every acknowledged write.
func (l *load) finish() {
	l.t.Helper()
	var failures []string
	if c := l.ledger.Counts(); c.Unknown+c.NotSent > 0 { // read the counts before stop cancels the requests in flight
		failures = append(failures, fmt.Sprintf("sessions: %+v", c))
	}
	for _, c := range l.counters {
		if n := c.failed.Load(); n > 0 {
			failures = append(failures, fmt.Sprintf("%d transactions through the %s proxy, the last with %q", n, c.name,
				c.lastError.Load()))
		}
	}
	if w := l.waiting; w != nil && w.failures > 0 {
		failures = append(failures, fmt.Sprintf("%d blocking pops, the last with %q", w.failures, w.lastError))
	}
	// If the test machine stalled, a proxy may rightly have given up on a node, so tolerate failed requests. The checks
	// for lost data below still apply.
	if list := strings.Join(failures, "; "); list != "" && l.stalled {
		l.t.Logf("requests failed, and the machine stalled: %s", list)
	} else if list != "" {
		l.t.Errorf("requests failed: %s", list)
	}
	l.stop()
	for range cap(l.ended) {
		testutil.OK(l.t, <-l.ended)
	}
	for _, s := range l.servers {
		testutil.OK(l.t, l.ledger.Verify(l.ctx, s.Listen))
	}
}
