package roundtrips

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/server"
)

const (
	// rtt is the round-trip time between any two hosts, unless a test changes it.
	rtt = 2 * time.Millisecond
	// hintTime is enough time for a proxy to get two routing hints from each node.
	hintTime = 2500 * time.Millisecond
)

// A delayedNetwork delays everything that the dialing side sends by the whole round-trip time.
type delayedNetwork struct {
	testutil.Network
	roundTrip atomic.Int64 // in nanoseconds
}

func delayed(network testutil.Network) *delayedNetwork {
	n := &delayedNetwork{Network: network}
	n.roundTrip.Store(int64(rtt))
	return n
}

func (n *delayedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c := &delayedConn{Conn: nc, network: n, queue: make(chan packet, 1<<10)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	go c.deliver()
	return c, nil
}

type packet struct {
	due  time.Time
	data []byte
}

type delayedConn struct {
	net.Conn
	network *delayedNetwork
	queue   chan packet
	ctx     context.Context
	cancel  context.CancelFunc
}

func (c *delayedConn) deliver() {
	for {
		select {
		case p := <-c.queue:
			time.Sleep(time.Until(p.due))
			_, _ = c.Conn.Write(p.data) // The reader notices a broken connection.
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *delayedConn) Write(b []byte) (int, error) {
	due := time.Now().Add(time.Duration(c.network.roundTrip.Load()))
	select {
	case c.queue <- packet{due, bytes.Clone(b)}:
		return len(b), nil
	case <-c.ctx.Done():
		return 0, net.ErrClosed
	}
}

func (c *delayedConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// A site is a cluster and a proxy, each process on its own host.
type site struct {
	t         *testing.T
	cluster   *testcluster.Cluster
	leader    *testcluster.Node
	followers []*testcluster.Node
	proxy     *proxy.Proxy
	paths     map[*testcluster.Node]*delayedNetwork // the paths from the proxy to the nodes
	addresses map[*testcluster.Node]string          // where the nodes serve distcache's own protocol
}

type options struct {
	nodes     int // the default is 3
	reads     raftstore.ReadMode
	keepOrder bool // whether the proxy stays with the first server of its list, which is a follower
	// wrapped selects the nodes whose servers get a wrapped store. They know no witnesses.
	wrapped func(isLeader bool) bool
}

func startSite(t *testing.T, o options) *site {
	s := &site{t: t, paths: map[*testcluster.Node]*delayedNetwork{}, addresses: map[*testcluster.Node]string{}}
	s.cluster = testcluster.Start(t, max(o.nodes, 3), func(cfg *raftstore.Config) {
		cfg.Heartbeat = 0 // the default
		cfg.Reads = o.reads
		cfg.Network = delayed(cfg.Network)
	})
	s.cluster.Newest()
	s.leader, s.followers = s.cluster.Leader(), s.cluster.Followers()
	cfg := proxy.Config{KeepOrder: o.keepOrder}
	for _, n := range append(s.cluster.Followers(), s.leader) {
		cfg.Servers = append(cfg.Servers, s.serveNode(n, o.wrapped != nil && o.wrapped(n == s.leader)))
	}
	var err error
	s.proxy, err = proxy.New(cfg)
	testutil.OK(t, err)
	t.Cleanup(func() { s.proxy.Close() })
	synctest.Sleep(hintTime)
	return s
}

// serveNode starts the servers of n, and returns the proxy's entry for n.
func (s *site) serveNode(n *testcluster.Node, isWrapped bool) proxy.Server {
	redis, err := resp.New(resp.Config{Store: n.Store}) // It executes the forwarded commands.
	testutil.OK(s.t, err)
	s.listen(redis)

	cfg := server.Config{Store: n.Store}
	if isWrapped {
		cfg.Store = struct{ *raftstore.Store }{n.Store}
	}
	own, err := server.New(cfg)
	testutil.OK(s.t, err)
	address, path := s.listen(own), delayed(testutil.NetworkOf(s.t))
	s.addresses[n], s.paths[n] = address, path
	dial := func(ctx context.Context) (net.Conn, error) { return path.Dial(ctx, address) }
	return proxy.Server{Name: address, Dial: dial}
}

func (s *site) listen(server fronttest.Server) (address string) {
	l, err := testutil.NetworkOf(s.t).Listen("127.0.0.1:0")
	testutil.OK(s.t, err)
	go server.Serve(l)
	s.t.Cleanup(func() { server.Close() })
	return l.Addr().String()
}

// setRoundTrip sets the round-trip time between the proxy and each of the nodes.
func (s *site) setRoundTrip(d time.Duration, nodes ...*testcluster.Node) {
	for _, n := range nodes {
		s.paths[n].roundTrip.Store(int64(d))
	}
}

// roundTrips returns the duration of f, as a multiple of rtt.
func roundTrips(f func()) float64 {
	began := time.Now()
	f()
	return float64(time.Since(began)) / float64(rtt)
}

// read reads a missing session through the proxy, and returns the number of round trips.
func (s *site) read() float64 {
	return roundTrips(func() {
		if err := s.proxy.Have(s.t.Context(), []byte("missing")); err != wire.NotOK {
			s.t.Errorf("got %v, want NotOK", err)
		}
	})
}

// readFor reads back to back for the duration d, and returns the round trips of each read.
func (s *site) readFor(d time.Duration) (all []float64) {
	for end := time.Now().Add(d); time.Now().Before(end) && !s.t.Failed(); {
		all = append(all, s.read())
	}
	return all
}
