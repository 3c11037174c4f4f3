package usage_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
)

// cookie is a part of a channel's name that the operator must see only as maskedCookie.
const cookie, maskedCookie = "0123456789abcdefghijklmnop", "01234567..."

func repeat(n int, command string) []string { return slices.Repeat([]string{command}, n) }

func TestApplicationIsCountedAtAFollowerAndThroughTwoProxies(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t)
		first, second := s.proxy("proxy1"), s.proxy("proxy2", s.Followers()[1])
		shops := []fronttest.RedisConn{login(first, "shop"), login(second, "shop"),
			login(s.Direct("", s.Followers()[0]), "shop")}
		blog, passwordless := login(first, "blog"), second.Connect("SELECT 9")
		r := s.hotDuring(func() {
			for _, shop := range shops {
				shop.Must(repeat(500, "GET k")...)
				shop.Must("MULTI", "INCR n", "INCR n", "EXEC")
			}
			blog.Must("SET k v", "GET k", "GET k")
			passwordless.Must("GET k")
		})
		fronttest.Expect(t, "hot", applicationsOf(r), "shop 1506/6/0, blog 3/1/0, proxy2 1/0/0")
		if r.Requests != 1510 || r.Keys[0].Requests != 1500 || r.Keys[0].DB != 1 {
			t.Errorf("hot has %d requests, and the keys %+v", r.Requests, r.Keys)
		}

		s.wantClient("shop", 3, 1506, 0)
		s.wantClient("blog", 1, 3, 0)
		s.wantClient("proxy1", 6, 0, 0)
		s.wantClient("proxy2", 2, 1, 0)
		// An operator who copies a proxy's uses into its rule must not open the applications' databases.
		rows := s.clients()
		for name, want := range map[string][]int{"shop": {1}, "blog": {2}, "proxy1": nil, "proxy2": {9}} {
			if got := rows[name].Databases; !slices.Equal(got, want) {
				t.Errorf("%s has used the databases %v, want %v", name, got, want)
			}
		}

		shops[0].Close()
		second.Proxy.Close()
		s.wantClient("shop", 1, 1506, 0)
		var total uint64
		for _, n := range s.Running() {
			total += n.AccessGuard().Totals()["shop"].Requests
		}
		if total != 1506 {
			t.Errorf("the nodes' metrics have %d requests of the shop, want 1506", total)
		}
	})
}

func TestHotShowsCommandsWithoutKeys(t *testing.T) {
	eachPlace(t, func(t *testing.T, s *site, at testsite.Endpoint) {
		shop, blog := login(at, "shop"), login(at, "blog")
		r := s.hotDuring(func() {
			shop.Must(repeat(30, "PUBLISH news:"+cookie+" m")...)
			blog.Must(repeat(20, "EVAL return~1 0")...)
		})
		fronttest.Expect(t, "hot", keylessOf(r), "shop publish(news:"+maskedCookie+") 30, blog eval() 20")
	})
}

func TestOperatorSeesARefusedChannel(t *testing.T) {
	eachPlace(t, func(t *testing.T, s *site, at testsite.Endpoint) {
		blog := login(at, "blog")
		r := s.hotDuring(func() {
			blog.Want("SUBSCRIBE jobs."+cookie, fronttest.NoPerm)
			blog.Want("PUBLISH other m", fronttest.NoPerm)
			blog.Want("PUBLISH events."+cookie+" m", fronttest.NoPerm)
		})
		fronttest.Expect(t, "hot", applicationsOf(r), "blog 2/2/3")
		s.wantClient("blog", 1, 2, 3)
		fronttest.Expect(t, "the last refusal", s.clients()["blog"].LastRefusal,
			`write access to the channel "events.`+maskedCookie+`"`)
		log := s.log.String()
		if !strings.Contains(log, "access to the channel") || strings.Contains(log, cookie) ||
			strings.Count(log, "write access") != 1 {
			t.Errorf("want one message about publishing, and no cookie, in the nodes' log:\n%s", log)
		}
	})
}

func TestLogNamesTheApplicationThatFlushes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t)
		first, second := s.proxy("proxy1"), s.proxy("proxy2", s.Followers()[1])
		login(first, "blog").Must("FLUSHDB")
		login(second, "shop").Must("MULTI", "SET k v", "FLUSHDB", "EXEC")
		login(first, "shop").Must("EVAL return~redis.call('FLUSHDB') 0")
		login(s.Direct("", s.Followers()[0]), "blog").Must("FLUSHDB")
		second.Connect("SELECT 9", "FLUSHDB")
		for _, want := range []string{`db=2 by="blog via proxy1 at `, `db=1 by="shop via proxy2 at `,
			`db=1 by="shop via proxy1 at `, `db=2 by="blog at `, `db=9 by="proxy2 at `} {
			if !strings.Contains(s.log.String(), want) {
				t.Errorf("the log lacks %s:\n%s", want, s.log)
			}
		}
	})
}

// TestProxyCannotChargeAnUnservedName makes proxy2 report the requests of the shop as those of another name.
func TestProxyCannotChargeAnUnservedName(t *testing.T) {
	for _, victim := range []string{"blog", "none"} {
		testutil.RunBubble(t, victim, func(t *testing.T) {
			s := startSite(t)
			s.rewrite(`"shop"`, `"`+victim+`"`)
			shop := login(s.proxy("proxy2"), "shop")
			r := s.hotDuring(func() {
				shop.Must("SET k v", "PUBLISH news m", "FLUSHDB", "SELECT 2")
				shop.Want("GET k", fronttest.NoPerm)
			})
			fronttest.Expect(t, "the applications", applicationsOf(r), "proxy2 4/3/0")
			fronttest.Expect(t, "the commands", keylessOf(r), "proxy2 flushdb() 1, proxy2 publish(news) 1")
			if u, isListed := s.clients()[victim]; isListed {
				t.Errorf("the clients include %+v", u)
			}
			if log := s.log.String(); !strings.Contains(log, `by="proxy2 at `) || strings.Contains(log, victim+" via") {
				t.Errorf("the log does not blame the proxy for the flush:\n%s", log)
			}
		})
	}
}

// TestProxyWithoutReportsCountsAsItself garbles the offer, as if the proxy or its nodes did not know it.
func TestProxyWithoutReportsCountsAsItself(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t)
		s.rewrite(codec.UsageOffer, strings.ToUpper(codec.UsageOffer))
		shop := login(s.proxy("proxy1"), "shop")
		r := s.hotDuring(func() { shop.Must("PUBLISH news m") })
		fronttest.Expect(t, "the commands", keylessOf(r), "proxy1 publish(news) 1")
		if rows := s.clients(); rows["proxy1"].Requests == 0 || len(rows) != 1 {
			t.Errorf("the clients are %+v", rows)
		}
	})
}

func TestRemovedApplicationLeavesTheList(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t)
		login(s.proxy("proxy1"), "shop")
		s.wantClient("shop", 1, 0, 0)
		s.Change(func(p *access.Policy) {
			delete(p.Rules, "shop")
			_, err := p.SetPasswords("shop", nil)
			testutil.OK(t, err)
		})
		s.wantClient("shop", 0, 0, 0)
	})
}
