// Package conformance checks that a Go program gets the same results from every kind of store: store.Memory, a node, a
// proxy and a client.
package conformance

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

type backend interface {
	store.Wide
	store.Feed
}

// A wrapper wraps a store as docs/go.md advises.
type wrapper struct{ backend }

func (w wrapper) Ready() error        { return store.Ready(w.backend) }
func (w wrapper) Unwrap() store.Store { return w.backend }

// backends holds the constructors of the stores that keep data.
var backends = map[string]func(*testing.T) backend{
	"memory": func(t *testing.T) backend {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		return m
	},
	"node": func(t *testing.T) backend {
		testutil.Large(t)
		return startNode(t)
	},
	"encrypted node": func(t *testing.T) backend {
		testutil.Large(t)
		key := filepath.Join(t.TempDir(), "seal.key")
		_, err := offline.CreateSealKey(key, time.Hour)
		testutil.OK(t, err)
		return startNode(t, func(cfg *raftstore.Config) { cfg.Seal = key })
	},
}

// routes holds the ways in which a program reaches a store.
var routes = map[string]func(*testing.T, backend) backend{
	"direct":            func(_ *testing.T, b backend) backend { return b },
	"client":            throughClient,
	"proxy":             throughProxy,
	"client and proxy":  func(t *testing.T, b backend) backend { return throughClient(t, throughProxy(t, b)) },
	"proxy and wrapper": func(t *testing.T, b backend) backend { return throughProxy(t, wrapper{b}) },
}

// forEachStore runs test for every route to every backend, on a fake clock.
func forEachStore(t *testing.T, test func(*testing.T, backend)) {
	for backendName, open := range backends {
		for routeName, route := range routes {
			testutil.RunBubble(t, backendName+"/"+routeName, func(t *testing.T) { test(t, route(t, open(t))) })
		}
	}
}

func startNode(t *testing.T, change ...func(*raftstore.Config)) *raftstore.Store {
	c := testcluster.Start(t, 1, change...)
	c.Newest()
	return c.Leader().Store
}

// serve starts a server for b, and returns the server and the way to reach it.
func serve(t *testing.T, b backend) (*server.Server, proxy.Server) {
	s, err := server.New(server.Config{Store: b})
	testutil.OK(t, err)
	network := testutil.NetworkOf(t)
	l, err := network.Listen("127.0.0.1:0")
	testutil.OK(t, err)
	testutil.Serve(t, l, s)
	address := l.Addr().String()
	dial := func(ctx context.Context) (net.Conn, error) { return network.Dial(ctx, address) }
	return s, proxy.Server{Name: address, Dial: dial}
}

func throughClient(t *testing.T, b backend) backend {
	_, at := serve(t, b)
	c, err := client.Dial(at.Name, client.WithDialer(at.Dial))
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func throughProxy(t *testing.T, b backend) backend {
	_, at := serve(t, b)
	return startProxy(t, at)
}

func startProxy(t *testing.T, servers ...proxy.Server) *proxy.Proxy {
	p, err := proxy.New(proxy.Config{Servers: servers})
	testutil.OK(t, err)
	t.Cleanup(func() { p.Close() })
	if !p.Settle(t.Context()) {
		t.Fatal("the proxy reaches no server")
	}
	return p
}
