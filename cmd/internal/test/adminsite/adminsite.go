// Package adminsite adds admin servers to a [testsite.Site]. Use it in a [testutil.Bubble].
package adminsite

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// A Site is a cluster whose nodes can be administered.
type Site struct {
	*testsite.Site
	Audit testutil.Buffer // the log of all admin servers

	// BeforeCommit, if not nil, is called before an admin server commits several records. Its error fails the commit.
	BeforeCommit func() error
}

// Start is like [testsite.Start]. As by default, clients may flush only the databases whose limit allows it.
func Start(t *testing.T, n int, change ...func(*raftstore.Config)) *Site {
	s := &Site{Site: testsite.Start(t, n, change...)}
	s.NoFlush = true
	return s
}

// Admin starts an admin server for n, and returns a client of its socket. Each function in change modifies the server.
func (s *Site) Admin(n *testcluster.Node, change ...func(*admin.Server)) *admin.Client {
	server := admin.NewServer(node{n.Store, s}, slog.New(slog.NewTextHandler(&s.Audit, nil)))
	server.RequestTimeout = 2 * time.Second // the default of the protocol servers
	server.HandleAccess(n.AccessGuard(), nil)
	for _, f := range change {
		f(server)
	}
	l := testutil.Listen(s.T, "unix")
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	client := admin.NewClient(testutil.At(s.T, l).Dial)
	s.T.Cleanup(func() {
		client.Close()
		testutil.OK(s.T, server.Shutdown(context.Background()))
		testutil.OK(s.T, <-served)
	})
	return client
}

// A node is the admin.Node of a store.
type node struct {
	*raftstore.Store
	site *Site
}

func (n node) Leave(ctx context.Context) error { return n.Store.Leave(ctx, nil) }

func (n node) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if before := n.site.BeforeCommit; before != nil {
		if err := before(); err != nil {
			return 0, err
		}
	}
	return n.Store.Commit(ctx, parts)
}

// Allow replaces the rule for the names that match pattern, also in a cluster that has no rule yet.
func (s *Site) Allow(pattern string, rule access.Rule) {
	s.T.Helper()
	s.Change(func(p *access.Policy) {
		if p.Rules == nil {
			p.Rules = make(map[string]access.Rule)
		}
		p.Rules[pattern] = rule
	})
}

// AuthProxy starts a proxy with the given name that checks passwords. Its rule must allow that.
func (s *Site) AuthProxy(name string, nodes ...*testcluster.Node) testsite.Endpoint {
	s.ChangeRedis = func(cfg *resp.Config) { cfg.ClusterPasswords = true }
	defer func() { s.ChangeRedis = nil }()
	e := s.Proxied(name, nodes...)
	e.Proxy.Settle(s.Context())
	return e
}

// DialAuth opens a Redis connection to a -redis-auth port of e.
func (s *Site) DialAuth(e testsite.Endpoint) fronttest.RedisConn {
	return fronttest.NewRedisConn(s.T, e.Dial(authServer{e.Redis.(*resp.Server)}), 10*time.Second)
}

// An authServer serves all its listeners like -redis-auth.
type authServer struct{ *resp.Server }

func (s authServer) Serve(l net.Listener) error { return s.ServeAuth(l) }

// Store stores a record with the given key in each of databases, whatever the rules are.
func (s *Site) Store(key string, databases ...int) {
	s.T.Helper()
	for _, db := range databases {
		_, err := s.Leader().Commit(s.Context(), []wire.Part{{Do: wire.DoStore, DB: uint8(db), Key: []byte(key),
			Record: wire.Record{Value: []byte("v")}}})
		testutil.OK(s.T, err)
	}
}

// WithKeys returns the databases that hold keys, in ascending order.
func (s *Site) WithKeys() (databases []int) {
	s.T.Helper()
	list, err := s.Leader().Databases(s.Context())
	testutil.OK(s.T, err)
	for _, d := range list {
		if d.Keys > 0 {
			databases = append(databases, int(d.DB))
		}
	}
	return databases
}

// Policy returns the cluster's access rules.
func (s *Site) Policy() *access.Policy {
	s.T.Helper()
	p, err := s.Leader().AccessGuard().Policy(s.Context())
	testutil.OK(s.T, err)
	return p
}

// Writing returns a rule that lets a client write the given databases.
func Writing(databases ...int) access.Rule {
	return access.Rule{Write: access.Grant{Databases: databases}}
}
