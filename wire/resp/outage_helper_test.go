package resp_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

const (
	outageWait  = 20 * time.Second // the server's Config.OutageWait
	shortOutage = 8 * time.Second  // longer than all request timeouts, and shorter than outageWait
)

// An outageRig is a Redis server on a real cluster, which a test can make unavailable.
type outageRig struct {
	t       *testing.T
	cluster *testcluster.Cluster
	server  *resp.Server
	store   store.Records
	connect func() fronttest.Client

	nodeServers []*server.Server
	// down is true during an outage. Requests then still arrive, but their responses are held back.
	down     atomic.Bool
	armed    atomic.Bool  // whether the next commit begins an outage
	requests atomic.Int64 // the number of round trips that proxies have made for records
	delay    atomic.Int64 // how long the next commit takes to reach its node, as a time.Duration
}

// These are the places of a server whose store has no wrapper.
const forwardingProxy, forwardingFollower = "forwarding proxy", "forwarding follower"

// onEveryServer runs test in a bubble with a server on a proxy, on the leader and on a follower. Their stores have
// wrappers, so they execute all commands themselves. A fourth server, on a plain proxy, forwards commands.
func onEveryServer(t *testing.T, test func(*testing.T, *outageRig), configure ...func(*resp.Config)) {
	for _, where := range []string{"proxy", forwardingProxy, "leader", "follower"} {
		testutil.RunBubble(t, where, func(t *testing.T) {
			switch where {
			case forwardingProxy:
				testutil.LargeButRaced(t)
			case "leader", "follower":
				testutil.Large(t) // Simulating the elections is slow.
			}
			test(t, newOutageRig(t, where, configure...))
		})
	}
}

// likeDaemons gives a server the default settings of dc_server and dc_client, apart from the length of the wait.
func likeDaemons(cfg *resp.Config) { cfg.OutageWait, cfg.QueueWait = 0, outageWait }

// keepConnections stops a node's server from ending its connections for the lack of a leader. It does that after the
// request timeout, which is about when beginAndNotice returns.
func keepConnections(cfg *resp.Config) {
	if n, ok := cfg.Store.(hookedNode); ok {
		cfg.Store = neverAbsentNode{n}
	}
}

// A neverAbsentNode is a serve.Member that never reports the lack of a leader.
type neverAbsentNode struct{ hookedNode }

func (neverAbsentNode) HasOtherVoters() bool       { return true }
func (neverAbsentNode) LeaderlessSince() time.Time { return time.Time{} }

// newOutageRig starts a cluster and a Redis server. Unless configure changes that, all commands wait.
func newOutageRig(t *testing.T, where string, configure ...func(*resp.Config)) *outageRig {
	r := &outageRig{t: t}
	r.cluster = testcluster.Start(t, 3, func(cfg *raftstore.Config) {
		// Behind a proxy, the cluster keeps applying its writes.
		if cfg.Heartbeat = time.Second; !strings.HasSuffix(where, "proxy") {
			cfg.Network = stallingNetwork{cfg.Network, r}
		}
	})
	t.Cleanup(func() { r.down.Store(false) })
	r.cluster.Newest()
	r.serveNodes()
	switch where {
	case "proxy":
		r.store = hookedProxy{r.startProxy(), r}
	case forwardingProxy:
		r.store = r.startProxy()
		testutil.Eventually(t, "the proxy has a client session", forward.SenderOf(r.store).CanForward)
	case forwardingFollower:
		r.store = r.cluster.Followers()[0].Store
	case "leader":
		r.store = hookedNode{r.cluster.Leader().Store, r}
	default:
		r.store = hookedNode{r.cluster.Followers()[0].Store, r}
	}
	cfg := resp.Config{Store: r.store, OutageWait: outageWait, AllowFlush: true}
	for _, change := range configure {
		change(&cfg)
	}
	var err error
	r.server, err = resp.New(cfg)
	testutil.OK(t, err)
	r.connect = fronttest.Host(t, r.server)
	r.awaitReady()
	return r
}

// serveNodes starts the servers that proxies need on all nodes. They keep their addresses when it is called again.
func (r *outageRig) serveNodes() {
	for i, n := range r.cluster.Running() {
		serveInBubble(r.t, n.Store) // This server executes forwarded commands.
		s, err := server.New(server.Config{Store: n.Store, AllowClear: true})
		testutil.OK(r.t, err)
		l, err := testutil.NetworkOf(r.t).Listen(nodeAddress(i))
		testutil.OK(r.t, err)
		testutil.Serve(r.t, l, s)
		r.nodeServers = append(r.nodeServers, s)
	}
}

func nodeAddress(i int) string { return fmt.Sprint("127.0.0.1:", 9001+i) }

// restartCluster stops all nodes, and starts them again.
func (r *outageRig) restartCluster() {
	for _, s := range r.nodeServers {
		s.Close()
	}
	r.cluster.Stop()
	r.cluster.Start()
	r.serveNodes()
}

func (r *outageRig) startProxy() *proxy.Proxy {
	var cfg proxy.Config
	for i := range r.cluster.Running() {
		cfg.Servers = append(cfg.Servers, proxy.Server{Dial: func(ctx context.Context) (net.Conn, error) {
			return stallingNetwork{testutil.NetworkOf(r.t), r}.Dial(ctx, nodeAddress(i))
		}})
	}
	p, err := proxy.New(cfg)
	testutil.OK(r.t, err)
	r.t.Cleanup(func() { p.Close() })
	return p
}

// A stallingNetwork is a network whose outgoing connections receive nothing during an outage.
type stallingNetwork struct {
	raftstore.Network
	r *outageRig
}

func (n stallingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	nc, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &stallingConn{Conn: nc, r: n.r}, nil
}

type stallingConn struct {
	net.Conn
	r      *outageRig
	closed atomic.Bool
}

func (c *stallingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for err == nil && c.r.down.Load() && !c.closed.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

// Write counts a proxy's requests for records, and treats each ONCE request as a commit.
func (c *stallingConn) Write(b []byte) (int, error) {
	rules := wire.Requests.WithState()
	for rest := b; ; {
		var m wire.Message
		n, err := rules.Parse(&m, bytes.Clone(rest))
		if n == 0 || err != nil {
			break
		}
		if rest = rest[n:]; m.Op == codec.OpOnce {
			c.r.beforeCommit()
			time.Sleep(time.Duration(c.r.delay.Swap(0)))
		}
		if m.Op.Class() == wire.ClassState && m.Op != codec.OpWatch {
			c.r.requests.Add(1)
		}
	}
	return c.Conn.Write(b)
}

func (c *stallingConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// hookedProxy and hookedNode begin an outage just before a commit, if the rig is armed.
type (
	hookedProxy struct {
		*proxy.Proxy
		r *outageRig
	}
	hookedNode struct {
		*raftstore.Store
		r *outageRig
	}
)

func (h hookedProxy) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	h.r.beforeCommit()
	return h.Proxy.Commit(ctx, parts)
}

func (h hookedNode) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	h.r.beforeCommit()
	return h.Store.Commit(ctx, parts)
}

func (h hookedProxy) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	h.r.beforeCommit()
	return h.Proxy.Put(ctx, key, r, c)
}

func (h hookedNode) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	h.r.beforeCommit()
	return h.Store.Put(ctx, key, r, c)
}

func (h hookedProxy) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	h.r.beforeCommit()
	return h.Proxy.Erase(ctx, key, c)
}

func (h hookedNode) Erase(ctx context.Context, key []byte, c wire.Condition) error {
	h.r.beforeCommit()
	return h.Store.Erase(ctx, key, c)
}

func (r *outageRig) beforeCommit() {
	if r.armed.Swap(false) {
		r.begin()
	}
}

// begin starts an outage.
func (r *outageRig) begin() { r.down.Store(true) }

// beginAndNotice starts an outage, and waits until the server's store reports it.
func (r *outageRig) beginAndNotice() {
	r.begin()
	testutil.Eventually(r.t, "the store is not ready", func() bool { return store.Ready(r.store) != nil })
}

// endAfter lets the outage last for d, ends it, and waits until the store is ready.
func (r *outageRig) endAfter(d time.Duration) {
	r.t.Helper()
	time.Sleep(d)
	if !r.down.Swap(false) {
		r.t.Fatal("no outage has begun")
	}
	r.awaitReady()
}

func (r *outageRig) awaitReady() {
	testutil.Eventually(r.t, "the store serves", func() bool {
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
		defer cancel()
		return r.store.Have(ctx, []byte("absent")) == wire.NotOK && store.Ready(r.store) == nil
	})
}

// direct returns a client of the leader, which an outage of a proxy does not affect.
func (r *outageRig) direct() pushClient {
	c := pushClient{serveInBubble(r.t, r.cluster.Leader().Store)()}
	c.SetDeadline(time.Now().Add(time.Hour))
	return c
}

// dial connects to the server and sends the setup commands, whose replies it ignores.
func (r *outageRig) dial(setup ...string) pushClient {
	c := pushClient{r.connect()}
	c.SetDeadline(time.Now().Add(time.Hour))
	return c.prepare(setup...)
}
