package proxy_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// TestUsageReportsMoveWithTheProxy checks that a proxy withdraws its report from the node that it leaves. Otherwise the
// cluster would count each of the proxy's clients once per node that the proxy has used.
func TestUsageReportsMoveWithTheProxy(t *testing.T) {
	const password = "the-long-password-of-the-shop"
	testutil.Bubble(t, func(t *testing.T) {
		s := testsite.Start(t, 3)
		s.ChangeRedis = func(cfg *resp.Config) { cfg.ClusterPasswords = true }
		s.Change(func(p *access.Policy) {
			p.DefaultNone, p.Rules = true, map[string]access.Rule{
				"shop":  {Write: access.Grant{Databases: []int{0}}},
				"proxy": {Serves: []string{"shop"}},
			}
			_, err := p.SetPasswords("shop", []string{password})
			testutil.OK(t, err)
		})
		first, second := s.Leader(), s.Followers()[0]
		want := func(n *testcluster.Node, connections int, requests uint64) {
			t.Helper()
			synctest.Sleep(2 * time.Second) // The proxy reports.
			var got access.Usage
			for _, u := range n.AccessGuard().LocalUsage() {
				if u.Name == "shop" {
					got = u
				}
			}
			if got.Connections != connections || got.Requests != requests {
				t.Errorf("%s counts %d connections and %d requests, want %d and %d", n.Config.Name, got.Connections,
					got.Requests, connections, requests)
			}
		}

		host := s.Proxied("proxy")
		synctest.Sleep(2 * time.Second) // The proxy finds the leader.
		shop := host.WithPassword(password).Connect("GET k")
		want(first, 1, 1)
		want(second, 0, 0)

		testutil.OK(t, first.Transfer(s.Context(), second.Config.Name))
		synctest.Sleep(30 * time.Second) // The proxy follows the leader.
		shop.Must("GET k")
		want(first, 0, 1)
		want(second, 1, 1)
	})
}
