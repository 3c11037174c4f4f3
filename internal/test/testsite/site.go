// Package testsite runs a whole site inside a test: a cluster, proxies, and a server per protocol on each of them. Its
// clients have names, as if they had certificates, so that access rules apply to them. Use it in a [testutil.Bubble].
package testsite

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// A Site is a cluster with protocol servers on its nodes, and on proxies. The servers start when a test first needs
// them, and a change of the settings below applies to the servers that start afterwards.
type Site struct {
	*testcluster.Cluster
	T   *testing.T
	Log *testutil.Buffer // the warnings of all nodes

	NoFlush         bool                    // whether servers have the default setting, which refuses flushes
	ChangeRedis     func(*resp.Config)      // if not nil, changes the settings of Redis servers
	WrapProxyConn   func(net.Conn) net.Conn // if not nil, wraps the connections from proxies to nodes
	ProxyCacheBytes int64                   // the value of proxy.Config.CacheBytes

	// Hosts holds the servers of each store. A test may add servers with settings of its own.
	Hosts map[store.Records]*Host
}

// Start starts a cluster of n nodes without access rules. Each function in change modifies every node's configuration.
func Start(t *testing.T, n int, change ...func(*raftstore.Config)) *Site {
	s := &Site{T: t, Log: new(testutil.Buffer), Hosts: make(map[store.Records]*Host)}
	s.Cluster = testcluster.Start(t, n, slices.Insert(change, 0, func(cfg *raftstore.Config) {
		cfg.Logger, cfg.Heartbeat = Warnings(s.Log), 500*time.Millisecond
	})...)
	return s
}

// Warnings returns a logger that writes warnings and errors to the given buffer.
func Warnings(to *testutil.Buffer) *slog.Logger {
	return slog.New(slog.NewTextHandler(to, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// Context returns a context that ends after [testutil.Timeout].
func (s *Site) Context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	s.T.Cleanup(cancel)
	return ctx
}

// Limit replaces the limit of database db.
func (s *Site) Limit(db uint8, l raftstore.Limit) {
	s.T.Helper()
	testutil.OK(s.T, s.Running()[0].ChangeLimit(s.Context(), db, func(old *raftstore.Limit) { *old = l }))
}

// WantLimits checks that each running node has exactly the given limits. when describes the moment for a failure.
func (s *Site) WantLimits(when string, want map[uint8]raftstore.Limit) {
	s.T.Helper()
	for _, n := range s.Running() {
		list, err := n.Databases(s.Context())
		testutil.OK(s.T, err)
		got := make(map[uint8]raftstore.Limit)
		for _, d := range list {
			if d.Limit != (raftstore.Limit{}) {
				got[d.DB] = d.Limit
			}
		}
		if !maps.Equal(got, want) {
			s.T.Fatalf("%s, %s has the limits %v, want %v", when, n.Config.Name, got, want)
		}
	}
}

// A Host has a server per protocol for one store.
type Host struct {
	Store                  store.Records
	Wire, Redis, Memcached fronttest.Server
}

// Host returns the servers for the store on. If it creates them, they log to log, which may be nil.
func (s *Site) Host(on store.Records, log *slog.Logger) *Host {
	if h := s.Hosts[on]; h != nil {
		return h
	}
	w, err := server.New(server.Config{Store: on, Logger: log, AllowClear: !s.NoFlush, WatchSessions: true})
	testutil.OK(s.T, err)
	cfg := resp.Config{Store: on, Logger: log, AllowFlush: !s.NoFlush, ClusterPasswords: access.GuardOf(on) != nil}
	if s.ChangeRedis != nil {
		s.ChangeRedis(&cfg)
	}
	r, err := resp.New(cfg)
	testutil.OK(s.T, err)
	m, err := memcache.New(memcache.Config{Store: on, Logger: log, AllowFlush: !s.NoFlush})
	testutil.OK(s.T, err)
	s.Hosts[on] = &Host{on, w, r, m}
	return s.Hosts[on]
}
