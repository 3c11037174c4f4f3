package access_test

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file tests which rights a proxy with Rule.Serves has. serves_proxy_test.go tests how such a proxy behaves.

// incrScript increments the key n, and is executed by the leader.
const incrScript = "EVAL return~redis.call('INCR',KEYS[1]) 1 n"

func TestNewApplicationNeedsNoChangeOfTheProxies(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.Allow("wiki", access.Rule{Write: access.Grant{Databases: []int{20}}, PrivateChannels: true,
			Read: access.Grant{Databases: []int{21}}})
		s.setPasswords("shop", passwordOf("shop"))
		defer s.fill(1)()
		listener := s.proxy2.withPassword("wiki").Connect("SUBSCRIBE news")
		for _, place := range s.places() {
			wiki := place.withPassword("wiki").Connect("SELECT 20", "SET k v", incrScript, "PUBLISH news m")
			expect(t, "message", listener.Receive(), "[message news m]")
			wiki.Must("SELECT 21", "GET k")
			wiki.Want(incrScript, noPerm)
			wiki.Must("SELECT 1")
			wiki.Want("GET s", noPerm)
			wiki.Want(incrScript, noPerm)
		}
	})
}

// wantNoApplicationData checks that the clients without a password at e can use nothing of the shop.
func (e *endpoint) wantNoApplicationData() {
	t := e.s.T
	t.Helper()
	for _, command := range []string{"GET s", "KEYS *", "SET s x", incrScript, "BLPOP l 1", "FLUSHDB",
		"PUBLISH shop:a m", "SUBSCRIBE shop:a"} {
		e.Connect().Want(command, noPerm)
	}
	if got := e.MemcachedRaw("get s\r\n"); !strings.HasPrefix(got, "CLIENT_ERROR") {
		t.Errorf("memcached responds %q", got)
	}
	c := e.raw()
	for _, r := range append(readsOf(store.Name{Key: "s"}), put("s"), load(internalkey.Access)) {
		c.want(r, wire.Denied)
	}
}

func TestOnlyTwinConnectionsGetTheServedRights(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		for _, e := range s.proxies() {
			e.withPassword("shop").Connect("SET k v", incrScript, "SUBSCRIBE shop:a")
		}
		defer s.fill(0)()
		for _, e := range append(s.proxies(), s.direct("proxy2", s.Followers()[0])) {
			e.wantNoApplicationData()
		}
		s.proxy2.Connect("SELECT 15", "SET k v", incrScript)
		s.proxy2.raw().want(add("id"), wire.OK)
		s.proxy1.raw().want(add("other"), wire.NotOK)
	})
}

// TestRelayedCommandsOfATwinKeepItsRights alternates the two kinds of connection of a proxy that knows only a follower.
func TestRelayedCommandsOfATwinKeepItsRights(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		shop, own := s.proxy2.withPassword("shop").Connect(), s.proxy2.Connect()
		synctest.Sleep(2 * proxy.DefaultRetry) // A proxy forwards nothing until it may register a client session.
		for i := 1; i <= 3; i++ {
			shop.Want(incrScript, strconv.Itoa(i))
			own.Must("SELECT 0")
			own.Want("EVAL return~redis.call('GET','n') 0", noPerm)
			own.Must("SELECT 15", incrScript)
		}
	})
}

func TestProxyWithoutATwinServesNoName(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		defer s.fill(0)()
		s.WrapProxyConn = func(nc net.Conn) net.Conn { return undeclaredConn{nc} }
		old := s.sharedProxy("old", serving("*"), s.Followers()[0])
		old.withPassword("shop").anonymous().Want("AUTH "+passwordOf("shop"), wrongPass)
		old.wantNoApplicationData()
	})
}

func TestClientOfAProxyCannotClaimToBeATwin(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.setPasswords("shop", passwordOf("shop"))
		defer s.fill(0)()
		for _, e := range s.proxies() {
			c := e.raw()
			c.want(have(codec.TwinRequest), wire.NotOK)
			c.want(load("s"), wire.Denied)
			if err := e.Proxy.Have(s.Context(), []byte(codec.TwinRequest)); err != wire.NotOK {
				t.Errorf("Have returns %v, want %v", err, wire.NotOK)
			}
			e.wantNoApplicationData()
		}
	})
}

// TestTwinGetsOnlyDatabasesAndChannels acts as a program that has the certificate of a proxy.
func TestTwinGetsOnlyDatabasesAndChannels(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.setPasswords("shop", passwordOf("shop"))
		s.setPasswords("reader", passwordOf("reader"))
		s.setPasswords("root", passwordOf("root"))
		write := func(db uint8) request { return change(wire.Part{Do: wire.DoStore, DB: db, Key: []byte("k")}) }
		publish := func(to string) request { return change(wire.Part{Do: wire.DoPublish, Key: []byte(to)}) }
		c := s.twin("proxy2")
		wantRestricted := func() {
			t.Helper()
			c.want(add("id"), wire.NotOK)
			c.want(put(internalkey.Functions), wire.Denied)
			c.want(put(internalkey.Access), wire.Denied)
			c.want(load(internalkey.TicketsPrefix+"shop"), wire.Denied)
			c.want(publish(internalkey.PrivateChannels("wiki")+"news"), wire.Denied)
		}
		wantRestricted()
		for _, r := range []request{write(1), read(0, store.Name{DB: 3, Key: "k"}), publish("shop:a")} {
			c.want(r, wire.OK)
		}
		for _, r := range []request{write(3), write(5), write(ownDB), publish("blog:a"), publish("other")} {
			c.want(r, wire.Denied)
		}

		s.allowProxies(serving("root"))
		c.want(write(5), wire.OK)
		wantRestricted()
		for _, e := range s.proxies() {
			e.withPassword("root").Connect("SELECT 5", "SET k v")
			e.Connect("SELECT 5").Want("GET k", noPerm)
		}
	})
}

func TestTwinHasNoOtherRightsUnderAnotherRule(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.setPasswords("shop", passwordOf("shop"))
		c := s.twin("blog")
		c.want(read(0, store.Name{DB: 3, Key: "k"}), wire.OK)
		c.want(load("k"), wire.Denied)
		c.want(load(internalkey.Access), wire.Denied)
		s.block("proxy1")
		c = s.twin("proxy1")
		c.want(load("k"), wire.Denied)
		c.want(load(internalkey.Access), wire.Denied)
	})
}

func TestProxyReadsOnlyTheServedDigests(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		for _, name := range []string{"shop", "blog", "blog2", "root", "stranger"} {
			s.setPasswords(name, passwordOf(name))
		}
		s.block("blog2")
		c := s.twin("proxy1")
		for patterns, want := range map[string]string{"*": "blog shop", "b*": "blog", "r*,stranger": "",
			"root,shop": "root shop"} {
			s.allowProxies(serving(strings.Split(patterns, ",")...))
			response := append([]byte{byte(wire.OK)}, c.want(load(internalkey.Access), wire.OK)...)
			record, err := codec.ParseLoaded(response)
			testutil.OK(t, err)
			counts, err := access.CountStoredPasswords(record.Value)
			testutil.OK(t, err)
			for name := range strings.FieldsSeq(want) {
				counts[name]--
			}
			for name, n := range counts {
				if n != 0 {
					t.Errorf("under -serves %s, the proxy sees %+d digests of %s", patterns, n, name)
				}
			}
		}
	})
}

func TestPatternSelectsNoUnrestrictedName(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		var open []redisConn
		for _, e := range s.proxies() {
			e.withPassword("root").anonymous().Want("AUTH "+passwordOf("root"), wrongPass)
			open = append(open, e.withPassword("shop").Connect("GET k"))
		}
		s.follower.withPassword("root").Connect("GET k")
		s.Allow("shop", access.Rule{All: true})
		for _, c := range open {
			expect(t, "the connection of a name that has become unrestricted", c.Arrived(), closed)
		}
		s.twin("proxy1").want(load("k"), wire.Denied)
	})
}

func TestLogTellsAnUnservedNameFromAWrongPassword(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		s.allowProxies(serving("blog"))
		s.setPasswords("blog", passwordOf("blog"))
		s.follower.withPassword("shop").Connect("GET k")
		for _, place := range s.proxies() {
			e := place.withPassword("shop")
			for _, step := range [][2]string{
				{"shop " + passwordOf("shop"), "this proxy does not serve the name of a Redis client"},
				{passwordOf("shop"), "or this proxy does not serve its name"},
				{"blog " + passwordOf("shop"), `has sent a wrong password, or is blocked" client`},
				{passwordOf("shop") + " shop", ""}, // The log must not show this name.
			} {
				before := len(e.Log.String())
				e.anonymous().Want("AUTH "+step[0], wrongPass+" invalid") // The reply reveals no name.
				if added := e.Log.String()[before:]; !strings.Contains(added, step[1]) {
					t.Errorf("the log lacks %q:\n%s", step[1], added)
				}
			}
			wantLogged(t, e.Log, "name=shop")
			if strings.Contains(e.Log.String(), secret) {
				t.Error("the log contains a password")
			}
		}
	})
}

func TestNameThatIsNoLongerServedIsDisconnected(t *testing.T) {
	withServedSite(t, func(t *testing.T, s *servedSite) {
		var open []redisConn
		for _, e := range s.proxies() {
			shop := e.withPassword("shop")
			open = append(open, shop.Connect("GET k"), shop.Connect("SUBSCRIBE shop:a"))
		}
		atFollower, blog := s.follower.withPassword("shop").Connect(), s.proxy1.withPassword("blog").Connect("SELECT 3")
		s.allowProxies(serving("blog"))
		for _, c := range open {
			expect(t, "connection", c.Arrived(), closed)
		}
		s.twin("proxy2").want(load("k"), wire.Denied)
		atFollower.Must("GET k")
		blog.Must("GET k")
	})
}

func TestInvalidListsOfServedNames(t *testing.T) {
	for complaint, rule := range map[string]access.Rule{
		"serves every name":       {All: true, Serves: []string{"*"}},
		"cannot have both":        {CheckPasswords: true, Serves: []string{"*"}},
		"at most 64 names":        serving(strings.Fields(strings.Repeat("a ", 65))...),
		`-serves: "a*b" is not`:   serving("a*b"),
		`-serves: "" is not the `: serving(""),
	} {
		if err := rule.Check(); err == nil || !strings.Contains(err.Error(), complaint) {
			t.Errorf("got %v, want an error with %q", err, complaint)
		}
	}
}
