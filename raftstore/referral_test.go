package raftstore_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
)

// listening serves a node to a proxy.
func serveNode(t *testing.T, n *testcluster.Node, cfg server.Config) proxy.Server {
	cfg.Store = n.Store
	s, err := server.New(cfg)
	testutil.OK(t, err)
	network := testutil.NetworkOf(t)
	l, err := network.Listen("127.0.0.1:0")
	testutil.OK(t, err)
	testutil.Serve(t, l, s)
	return proxy.Server{Name: n.Config.Name, Dial: func(ctx context.Context) (net.Conn, error) {
		return network.Dial(ctx, l.Addr().String())
	}}
}

// A proxy finds the leader, and the next one.
func TestProxyFindsTheLeader(t *testing.T) { testutil.Bubble(t, testProxyFindsTheLeader) }

func testProxyFindsTheLeader(t *testing.T) {
	c := testcluster.Start(t, 3)
	var servers []proxy.Server
	for _, n := range append(c.Followers(), c.Leader()) {
		servers = append(servers, serveNode(t, n, server.Config{}))
	}
	p, err := proxy.New(proxy.Config{Servers: servers, Timeout: time.Second})
	testutil.OK(t, err)
	defer p.Close()
	for range 2 {
		testutil.Until(t, func() error {
			for _, s := range p.Status().Servers {
				if s.Used && s.Name == c.Leader().Config.Name {
					return nil
				}
			}
			return fmt.Errorf("the leader is not used: %+v", p.Status())
		})
		testutil.Until(t, func() error { return c.Leader().Transfer(t.Context(), servers[1].Name) })
	}
}

// A follower sends its clients only to a leader that would give them the same answers.
func TestWhomToAsk(t *testing.T) { testutil.Bubble(t, testWhomToAsk) }

func testWhomToAsk(t *testing.T) {
	guideOf := func(n *testcluster.Node, cfg server.Config) wire.Guide {
		nc, err := serveNode(t, n, cfg).Dial(t.Context())
		testutil.OK(t, err)
		conn := client.NewConn(nc, client.ConnConfig{})
		defer conn.Close()
		answer, err := conn.Do(ctxFor(t, requestTimeout), wire.OpHave, []byte(wire.WhomToAsk))
		testutil.OK(t, err)
		g, ok := wire.ParseGuide(answer)
		if !ok {
			t.Fatalf("the answer is %x", answer)
		}
		return g
	}
	c := testcluster.Start(t, 3)
	reads := func(mode raftstore.ReadMode) *testcluster.Node {
		n := c.Followers()[0]
		n.Config.Reads = mode
		n.Restart()
		return n
	}
	// advice is whom a follower names, and what the leader calls itself.
	advice := func(n *testcluster.Node, cfg server.Config) (better, leader uint64) {
		testutil.Eventually(t, "a follower names the leader", func() bool {
			l := c.Leader()
			better, leader = guideOf(n, cfg).Better, guideOf(l, server.Config{}).Self
			return l != n && c.Leader() == l && (better != 0 || n.Config.Reads == raftstore.ReadLocal)
		})
		return better, leader
	}
	if better, leader := advice(c.Followers()[0], server.Config{}); better != leader {
		t.Error("a follower names another than the leader")
	}
	for _, cfg := range []server.Config{{MinTimeout: time.Minute}, {AllowClear: true}} {
		if better, leader := advice(c.Followers()[0], cfg); better == leader {
			t.Errorf("with %+v a follower names a leader without", cfg)
		}
	}
	if better, leader := advice(reads(raftstore.ReadLeader), server.Config{}); better == leader {
		t.Error("a follower names a leader that reads in another way")
	}
	if better, _ := advice(reads(raftstore.ReadLocal), server.Config{}); better != 0 {
		t.Error("a node that reads from its own state names another")
	}
}
