package usage_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/monitoring/hot"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/resp"
)

// A site is a cluster of three nodes with the applications "shop" (database 1) and "blog" (database 2), which have
// passwords. The proxy "proxy1" serves both, and "proxy2" serves only the shop and may use database 9.
type site struct {
	*testsite.Site
	log *testutil.Buffer // the nodes' log, including the level Info
}

func passwordOf(name string) string { return "the-long-password-of-" + name }

func startSite(t *testing.T) *site {
	s := &site{log: new(testutil.Buffer)}
	logger := slog.New(slog.NewTextHandler(s.log, nil))
	s.Site = testsite.Start(t, 3, func(cfg *raftstore.Config) { cfg.Logger = logger })
	s.ChangeRedis = func(cfg *resp.Config) { cfg.ClusterPasswords = true }
	s.Change(func(p *access.Policy) {
		p.DefaultNone, p.Rules = true, map[string]access.Rule{
			"shop":   {Write: access.Grant{Databases: []int{1}}, PrivateChannels: true},
			"blog":   {Write: access.Grant{Databases: []int{2}, Channels: []string{"blog:"}}},
			"proxy1": {Serves: []string{"*"}},
			"proxy2": {Serves: []string{"shop"}, Write: access.Grant{Databases: []int{9}}},
		}
		for _, name := range []string{"shop", "blog"} {
			_, err := p.SetPasswords(name, []string{passwordOf(name)})
			testutil.OK(t, err)
		}
	})
	for _, n := range s.Running() {
		s.Direct("", n) // Like real nodes, all must be able to execute forwarded commands when they lead.
	}
	return s
}

// proxy starts the named proxy for the given nodes, or else for all, and waits for its connections.
func (s *site) proxy(name string, nodes ...*testcluster.Node) testsite.Endpoint {
	e := s.Proxied(name, nodes...)
	s.settle()
	return e
}

// settle lets the proxies connect and report. The clock is fake.
func (s *site) settle() { synctest.Sleep(2 * time.Second) }

// login connects the named application to the host of e, and selects the application's database.
func login(e testsite.Endpoint, name string) fronttest.RedisConn {
	return e.WithPassword(passwordOf(name)).Connect(map[string]string{"shop": "SELECT 1", "blog": "SELECT 2"}[name])
}

// eachPlace runs test in a bubble for the clients of a follower, and for those of a proxy.
func eachPlace(t *testing.T, test func(t *testing.T, s *site, at testsite.Endpoint)) {
	testutil.RunBubble(t, "follower", func(t *testing.T) {
		s := startSite(t)
		test(t, s, s.Direct("", s.Followers()[0]))
	})
	testutil.RunBubble(t, "proxy", func(t *testing.T) {
		s := startSite(t)
		test(t, s, s.proxy("proxy1"))
	})
}

// clients returns the rows of "dc_admin clients" by name, once the proxies have reported.
func (s *site) clients() map[string]access.Usage {
	s.T.Helper()
	s.settle()
	list, _ := s.Leader().AccessGuard().Usage(s.Context())
	rows := make(map[string]access.Usage)
	for _, u := range list {
		if _, isRepeated := rows[u.Name]; isRepeated {
			s.T.Errorf("%s has several rows: %+v", u.Name, list)
		}
		rows[u.Name] = u
	}
	return rows
}

// wantClient checks a row of "dc_admin clients".
func (s *site) wantClient(name string, connections int, requests, refusals uint64) {
	s.T.Helper()
	u := s.clients()[name]
	if u.Connections != connections || u.Requests != requests || u.Refusals != refusals {
		s.T.Errorf("%s has the row %+v, want %d connections, %d requests and %d refusals", name, u, connections,
			requests, refusals)
	}
}

// hotDuring returns what "dc_admin hot" reports at a follower, while load runs.
func (s *site) hotDuring(load func()) hot.Report {
	s.T.Helper()
	var report hot.Report
	done := make(chan error, 1)
	go func() {
		var err error
		report, err = inspect.Of(s.Followers()[0].Store).Hot(s.T.Context(), hot.Query{Duration: 5 * time.Second})
		done <- err
	}()
	synctest.Sleep(time.Second) // The clock is fake. It advances once all nodes and proxies are counting.
	load()
	testutil.OK(s.T, <-done)
	return report
}

// applicationsOf lists the applications of r, each as "NAME REQUESTS/WRITES/REFUSALS".
func applicationsOf(r hot.Report) string {
	var rows []string
	for _, a := range r.Applications {
		rows = append(rows, fmt.Sprintf("%s %d/%d/%d", a.Name, a.Requests, a.Writes, a.Refusals))
	}
	return strings.Join(rows, ", ")
}

// keylessOf lists the commands without keys in r, each as "APPLICATION COMMAND(CHANNEL) REQUESTS".
func keylessOf(r hot.Report) string {
	var rows []string
	for _, k := range r.Keyless {
		rows = append(rows, fmt.Sprintf("%s %s(%s) %d", k.Application, k.Name, k.Channel, k.Requests))
	}
	return strings.Join(rows, ", ")
}

// A rewritingConn replaces old with new, which has the same length, in all that a proxy sends.
type rewritingConn struct {
	net.Conn
	old, new string
}

func (c rewritingConn) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(b, []byte(c.old), []byte(c.new)))
}

// rewrite makes later proxies send new in place of old.
func (s *site) rewrite(old, new string) {
	s.WrapProxyConn = func(nc net.Conn) net.Conn { return rewritingConn{nc, old, new} }
}
