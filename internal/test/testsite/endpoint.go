package testsite

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/routing/proxycache"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// An Endpoint is where the clients with one name connect: a node, or a proxy that has this name.
type Endpoint struct {
	*Host
	Name     string
	Proxy    *proxy.Proxy     // nil on a node
	Log      *testutil.Buffer // the warnings of the proxy
	Password string           // what the endpoint's Redis clients send with AUTH, or ""

	site *Site
}

// At returns the endpoint for the named client on the servers for the store on, which may be a wrapper.
func (s *Site) At(name string, on store.Records) Endpoint {
	return Endpoint{site: s, Host: s.Host(on, Warnings(s.Log)), Name: name}
}

// Direct returns the endpoint for the named client on the given node, or else on the first node.
func (s *Site) Direct(name string, nodes ...*testcluster.Node) Endpoint {
	if len(nodes) == 0 {
		nodes = s.Running()
	}
	return s.At(name, nodes[0].Store)
}

// Proxied starts a proxy with the given name, which uses the given nodes or else all nodes, and returns its endpoint.
func (s *Site) Proxied(name string, nodes ...*testcluster.Node) Endpoint {
	if len(nodes) == 0 {
		nodes = s.Running()
	}
	log := new(testutil.Buffer)
	cfg := proxy.Config{Logger: Warnings(log), CacheBytes: s.ProxyCacheBytes}
	for _, n := range nodes {
		node := s.Direct(name, n)
		cfg.Servers = append(cfg.Servers, proxy.Server{Name: n.Config.Name, Dial: s.dialer(node.Listen(node.Wire))})
	}
	p, err := proxy.New(cfg)
	testutil.OK(s.T, err)
	s.T.Cleanup(func() { p.Close() })
	began := time.Now()
	proxycache.Of(p).SetClock(func() time.Duration { return time.Since(began) }) // The system's clock ignores bubbles.
	e := Endpoint{site: s, Host: s.Host(p, Warnings(log)), Name: name, Proxy: p, Log: log}
	testutil.Eventually(s.T, "the proxy has a server", func() bool {
		return p.Have(s.Context(), []byte("no such session")) == wire.NotOK
	})
	return e
}

// dialer returns the function with which a proxy connects to address.
func (s *Site) dialer(address string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) {
		nc, err := testutil.NetworkOf(s.T).Dial(ctx, address)
		if err == nil && s.WrapProxyConn != nil {
			nc = s.WrapProxyConn(nc)
		}
		return nc, err
	}
}

// A Route is the way in which a client reaches the cluster: [Site.Direct] or [Site.Proxied].
type Route func(s *Site, name string, nodes ...*testcluster.Node) Endpoint

// EachRoute runs test twice in a bubble: for clients of a node, and for clients of a proxy.
func EachRoute(t *testing.T, test func(t *testing.T, via Route)) {
	testutil.RunBubble(t, "direct", func(t *testing.T) { test(t, (*Site).Direct) })
	testutil.RunBubble(t, "proxied", func(t *testing.T) { test(t, (*Site).Proxied) })
}

// Listen gives the server s a new listener with the endpoint's name, and returns its address.
func (e Endpoint) Listen(s fronttest.Server) string {
	l, err := testutil.NetworkOf(e.site.T).Listen("127.0.0.1:0")
	testutil.OK(e.site.T, err)
	if g := optional.Of(e.Store).Guard; g != nil {
		g.NameListener(l, e.Name)
	}
	testutil.Serve(e.site.T, l, s)
	return l.Addr().String()
}

// Dial connects to the server s under the endpoint's name. The connection is closed when the test ends.
func (e Endpoint) Dial(s fronttest.Server) net.Conn {
	t := e.site.T
	nc, err := testutil.NetworkOf(t).Dial(e.site.Context(), e.Listen(s))
	testutil.OK(t, err)
	t.Cleanup(func() { nc.Close() })
	return testutil.LimitReads(t, nc)
}

// replyTimeout is how long a Redis client waits before it reports fronttest.Silence.
const replyTimeout = 10 * time.Second

// Connect opens a Redis connection, and sends commands, which must succeed.
func (e Endpoint) Connect(commands ...string) fronttest.RedisConn {
	e.site.T.Helper()
	c := fronttest.NewRedisConn(e.site.T, e.Dial(e.Redis), replyTimeout)
	if e.Password != "" {
		c.Must("AUTH " + e.Password)
	}
	c.Must(commands...)
	return c
}

// MemcachedRaw sends request on a new memcached connection, and returns all responses.
func (e Endpoint) MemcachedRaw(request string) string {
	c := fronttest.Client{TB: e.site.T, Conn: e.Dial(e.Memcached)}
	defer c.Close()
	c.Send(request)
	c.CloseWrite()
	return c.Rest()
}
