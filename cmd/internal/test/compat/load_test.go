package compat

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/test/durability"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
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
	proxies  []*proxy // proxies holds the proxy of the older version, and then that of the newer version.
	counters []*counterClient
	large    *largeCollections
	waiting  *waitingClients
	stop     context.CancelFunc
	ended    chan error // ended receives one result from each group of clients when it stops.
	stalled  bool       // stalled is true if the clients ever went without a response for silenceLimit.
}

// A proxy is a running dc_client.
type proxy struct {
	name   string
	listen wire.Address       // listen is the address for distcache's protocol.
	redis  string             // redis is the address for Redis clients.
	ledger *durability.Ledger // ledger writes sessions through this proxy only.
}

// startProxy starts the dc_client in bin, and waits until it serves.
func (f *upgradeCluster) startProxy(name, bin string, flags []string) *proxy {
	f.t.Helper()
	free, err := procs.FreeAddresses(2)
	testutil.OK(f.t, err)
	process := &procs.Process{Name: name + " proxy", Command: append([]string{filepath.Join(bin, "dc_client"),
		"-listen", "IP:" + free[0], "-redis", "IP:" + free[1], "-timeout", requestTimeout.String()}, flags...)}
	process.KillOnCleanup(f.t)
	testutil.OK(f.t, process.Start())
	testutil.Until(f.t, func() error {
		nc, err := net.Dial("tcp", free[1])
		if err != nil {
			return errors.Join(err, process.Died())
		}
		defer nc.Close()
		_, err = workload.NewConn(nc, testutil.Timeout).Do("GET", "probe")
		return err
	})
	return &proxy{name: name, listen: testutil.Address(f.t, "IP:"+free[0]), redis: free[1]}
}

// startLoad starts one proxy of each version, and the clients that use them during an upgrade test. Some clients write
// sessions. Other clients run transactions. The parameter "after" is the directory of the newer binaries.
func (f *upgradeCluster) startLoad(after string, proxyFlags []string) *load {
	f.t.Helper()
	older, newer := f.startProxy("older", f.bin, proxyFlags), f.startProxy("newer", after, proxyFlags)
	l := &load{upgradeCluster: f, proxies: []*proxy{older, newer}}
	l.counters = []*counterClient{{name: "older", address: older.redis}, {name: "newer", address: newer.redis}}
	l.waiting = newWaitingClients(f.t, older.redis, newer.redis)
	l.large = newLargeCollections(f.t, older.redis, newer.redis)
	ctx, stop := context.WithCancel(f.ctx)
	l.stop, l.ended = stop, make(chan error, len(l.proxies)+len(l.counters))
	for _, p := range l.proxies {
		var err error
		p.ledger, err = durability.NewLedger(durability.LedgerConfig{Addresses: []wire.Address{p.listen}, Writers: 2,
			Pause: loadPause, RequestTimeout: 2 * requestTimeout})
		testutil.OK(f.t, err)
		go func() { l.ended <- p.ledger.Run(ctx) }()
	}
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
	for _, p := range l.proxies {
		await("sessions through the "+p.name+" proxy", func() int64 { return int64(p.ledger.Counts().Added) })
	}
	for _, c := range l.counters {
		await("transactions through the "+c.name+" proxy", c.committed.Load)
	}
}

// step runs one step of an upgrade, and waits until the clients make progress after it.
func (l *load) step(what string, do func()) {
	l.t.Helper()
	for _, p := range l.proxies {
		p.ledger.ResetGap()
	}
	do()
	l.waitForProgress()
	l.waiting.checkPops()
	l.exchangeStrings(l.proxies[0], l.proxies[1])
	gap := max(l.proxies[0].ledger.LongestGap(), l.proxies[1].ledger.LongestGap())
	l.stalled = l.stalled || gap >= silenceLimit
	l.t.Logf("%s: the longest time without a response was %v", what, gap.Round(time.Millisecond))
}

// exchangeStrings checks that each of two proxies reads a Redis string that the other has written.
func (l *load) exchangeStrings(a, b *proxy) {
	l.t.Helper()
	for _, p := range [][2]*proxy{{a, b}, {b, a}} {
		value := rand.Text()
		_, err := dialRedis(l.t, p[0].redis).Do("SET", "exchanged", value)
		testutil.OK(l.t, err)
		if got, err := dialRedis(l.t, p[1].redis).Do("GET", "exchanged"); err != nil || got != value {
			l.t.Errorf("GET through the %s proxy: got %q, %v, want %q", p[1].name, got, err, value)
		}
	}
}

// finish stops the clients, and checks that no request failed and that every node has every acknowledged write.
func (l *load) finish() {
	l.t.Helper()
	var failures []string
	for _, p := range l.proxies { // Read the counts before stop cancels the requests in flight.
		if c := p.ledger.Counts(); c.Unknown+c.NotSent > 0 {
			failures = append(failures, fmt.Sprintf("sessions through the %s proxy: %+v", p.name, c))
		}
	}
	for _, c := range l.counters {
		if n := c.failed.Load(); n > 0 {
			failures = append(failures, fmt.Sprintf("%d transactions through the %s proxy, the last with %q", n, c.name,
				c.lastError.Load()))
		}
	}
	if w := l.waiting; w.failures > 0 {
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
		l.verify(s.Listen)
	}
}

// verify checks that the node or proxy at the given address has every acknowledged session.
func (l *load) verify(at wire.Address) {
	l.t.Helper()
	for _, p := range l.proxies {
		testutil.OK(l.t, p.ledger.Verify(l.ctx, at))
	}
}
