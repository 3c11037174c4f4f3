package resp_test

import (
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

const (
	shopPassword = "the-long-password-of-the-shop"
	blogPassword = "the-long-password-of-the-blog"
)

// startPooledSite starts a node on which "shop" may write database 0, and "blog" database 1. It returns the endpoint of
// the shop.
func startPooledSite(t *testing.T) testsite.Endpoint {
	s := testsite.Start(t, 1)
	s.ChangeRedis = func(cfg *resp.Config) { cfg.ClusterPasswords = true }
	s.Change(func(p *access.Policy) {
		p.DefaultNone, p.Rules = true, map[string]access.Rule{
			"shop": {Write: access.Grant{Databases: []int{0}, Channels: []string{"shop:"}}},
			"blog": {Write: access.Grant{Databases: []int{1}}},
		}
		for name, password := range map[string]string{"shop": shopPassword, "blog": blogPassword} {
			_, err := p.SetPasswords(name, []string{password})
			testutil.OK(t, err)
		}
	})
	return s.Direct("").WithPassword(shopPassword)
}

// TestOnlyAnIdleConnectionChangesItsName checks each state that makes a connection busy, before and after it has ended.
func TestOnlyAnIdleConnectionChangesItsName(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		shop := startPooledSite(t)
		for _, state := range []struct{ enter, leave string }{
			{"WATCH k", "UNWATCH"},
			{"MULTI", "DISCARD"},
			{"SUBSCRIBE shop:a", "UNSUBSCRIBE"},
			{"CLIENT TRACKING ON", "CLIENT TRACKING OFF"},
		} {
			for _, password := range []string{blogPassword, "wrong"} {
				busy := shop.Connect(state.enter)
				busy.Send("AUTH "+password, "PING")
				fronttest.Expect(t, "AUTH after "+state.enter, busy.Receive(), "-WRONGPASS")
				fronttest.Expect(t, "the next command after "+state.enter, busy.Receive(), fronttest.Closed)
			}
			idle := shop.Connect(state.enter, state.leave, "AUTH "+blogPassword)
			idle.Want("ACL WHOAMI", "blog")
		}

		target := shop.Connect()
		shop.Connect("CLIENT TRACKING ON REDIRECT " + target.Do("CLIENT ID"))
		target.Want("AUTH "+blogPassword, "-WRONGPASS")

		silent := shop.Connect()
		silent.Send("CLIENT REPLY OFF", "AUTH "+blogPassword)
		fronttest.Expect(t, "AUTH without replies", silent.Receive(), fronttest.Closed)
	})
}

func TestNewNameInheritsNothing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startPooledSite(t).Connect("AUTH "+blogPassword, "SELECT 1", "SET k v", "CLIENT SETNAME editor")
		c.Must("AUTH " + shopPassword)
		c.Want("CLIENT GETNAME", "nil")
		c.Want("GET k", "nil") // The shop may not read database 1, so the connection is back in database 0.
		c.Want("AUTH wrong", "-WRONGPASS")
		c.Want("GET k", "-NOAUTH")
	})
}
