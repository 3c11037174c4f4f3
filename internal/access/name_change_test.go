package access_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/wire/resp"
)

// This file tests pooled connections, which pass from one application to the next.

func auth(name string) string { return "AUTH " + passwordOf(name) }

// wantText checks that the reply to command contains each of the texts.
func (c redisConn) wantText(command string, texts ...string) {
	c.t.Helper()
	reply := c.do(command)
	for _, text := range texts {
		if !strings.Contains(reply, text) {
			c.t.Errorf("%s: got %q, want %q in it", command, reply, text)
		}
	}
}

func TestIdleConnectionChangesItsName(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop, blog := via(s, "shop"), via(s, "blog")
		via(s, "reader")
		via(s, "root").connect("CONFIG SET slowlog-log-slower-than 0")
		for _, greeting := range []string{auth("blog"), "HELLO 2 AUTH blog " + passwordOf("blog")} {
			c := shop.connect("CLIENT SETNAME "+secret, "CLIENT SETINFO lib-name "+secret, "SELECT 1", "SET k "+secret,
				"CLIENT SETINFO lib-ver "+secret, "WATCH k", "UNWATCH", "SUBSCRIBE shop:a", "UNSUBSCRIBE",
				"CLIENT TRACKING ON", "CLIENT TRACKING OFF")
			time.Sleep(time.Second)
			c.must(greeting)
			c.wantText("CLIENT INFO", " name= age=0 ", " db=0 ", " user=blog ", " lib-name= lib-ver= tot-cmds=1 ")
			if log := c.do("SLOWLOG GET 100"); strings.Contains(log, secret) || strings.Contains(log, "WATCH") {
				t.Errorf("the slow log shows commands of the first name: %s", log)
			}
			c.want("SELECT 1", "OK")
			c.want("GET k", noPerm)
			c.want("INCR k", noPerm)
		}

		c := blog.connect("SELECT 3", "SET k v", auth("reader"))
		c.want("GET k", "v")
		c.want("GETDEL k", noPerm)
		c.must(auth("shop"), "SET k in-0")
		shop.connect().want("GET k", "in-0")

		c = shop.connect("SUBSCRIBE shop:a", "RESET", auth("blog"), "CLIENT SETNAME kept", auth("blog"))
		c.want("CLIENT GETNAME", "kept")
		s.setPasswords("shop")
		c.want("ACL WHOAMI", "blog")
		s.setPasswords("blog")
		expect(t, "after the removal of the new name's password", c.arrived(), closed)
	})
}

func TestBusyConnectionIsClosedByAnotherName(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop := via(s, "shop")
		via(s, "blog")
		states := map[string]func(c redisConn){
			"WATCH":      func(c redisConn) { c.must("WATCH k") },
			"MULTI":      func(c redisConn) { c.must("MULTI", "SET k queued") },
			"subscriber": func(c redisConn) { c.must("SUBSCRIBE shop:a") },
			"tracking":   func(c redisConn) { c.must("CLIENT TRACKING ON") },
			"REDIRECT":   func(c redisConn) { shop.connect("CLIENT TRACKING ON REDIRECT " + c.do("CLIENT ID")) },
			"failed WATCH": func(c redisConn) {
				c.must("SELECT 3")
				c.want("WATCH k", noPerm)
				c.must("SELECT 0")
			},
		}
		greetings := []string{auth("blog"), "HELLO 2 AUTH default " + passwordOf("blog"), auth("nobody")}
		for state, enter := range states {
			for _, greeting := range greetings {
				c := shop.connect()
				enter(c)
				c.send(greeting, "SET k later", "EXEC")
				expect(t, state+", "+greeting, c.receive(), wrongPass)
				expect(t, state+", after "+greeting, c.receive(), closed)
			}
		}
		silent := shop.connect()
		silent.send("CLIENT REPLY OFF", auth("blog"), "SET k later")
		expect(t, "without replies", silent.receive(), closed)
		shop.connect("WATCH k", auth("shop")).want("GET k", "nil")
		if log := shop.warnings(); !strings.Contains(log, "cannot change its name") || strings.Contains(log, secret) {
			t.Errorf("want a warning that shows no password, got:\n%s", log)
		}
	})
}

func TestWrongPasswordEndsTheEarlierRights(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		c := via(s, "shop").connect("SET k v")
		via(s, "blog")
		for _, greeting := range []string{auth("nobody"), "HELLO 2 AUTH blog " + passwordOf("shop")} {
			c.want(greeting, wrongPass)
			c.want("GET k", noAuth)
			c.must(auth("shop"))
			c.want("GET k", "v")
		}
		c.want(auth("nobody"), wrongPass)
		c.must(auth("blog"))
		c.want("GET k", noPerm)
	})
}

func TestConnectionCountsForItsNewName(t *testing.T) {
	const maxConns = 8
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop := configured(s, via, "shop", func(cfg *resp.Config) { cfg.MaxConns = maxConns })
		blog := via(s, "blog")
		for range maxConns {
			shop.connect(auth("blog"))
		}
		blog.anonymous().want(auth("blog"), "-ERR max number of clients")
		for range maxConns / 2 {
			shop.connect("GET k")
		}
	})
}

// TestNewNameIsNoWorker checks that a connection stops making its database's commands wait through an outage.
func TestNewNameIsNoWorker(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop := configured(s, via, "shop", func(cfg *resp.Config) { cfg.OutageWait = time.Minute })
		via(s, "blog")
		c := shop.connect("RPUSH jobs a", "BLPOP jobs 0", auth("blog"), "SELECT 3")
		s.Leader().Isolate()
		time.Sleep(time.Second)
		c.want("GET k", "-UNAVAILABLE")
	})
}

func TestInfoCountsTheClientsOfOneName(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop, blog, root := via(s, "shop"), via(s, "blog"), via(s, "root")
		want := func(c redisConn, connected, others int) {
			t.Helper()
			time.Sleep(time.Second)
			c.wantText("INFO clients", fmt.Sprintf("connected_clients:%d\r", connected),
				fmt.Sprintf("pubsub_clients:%d\r\ntracking_clients:%[1]d\r\nblocked_clients:%[1]d\r", others))
		}
		subscriber := shop.connect("SUBSCRIBE shop:a", "SUBSCRIBE shop:b")
		tracker, worker := shop.connect("CLIENT TRACKING ON", "CLIENT TRACKING ON"), shop.connect()
		worker.send("BLPOP jobs 0")
		c := blog.connect()
		want(c, 1, 0)
		c.must(auth("root"))
		want(c, 4, 1)
		c.must(auth("shop"))
		want(c, 4, 1)
		subscriber.must("RESET")
		tracker.must("CLIENT TRACKING OFF")
		root.connect("RPUSH jobs a")
		want(c, 4, 0)
	})
}

func TestScriptsOfOneNameEvictNoOthers(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop, blog := via(s, "shop").connect(), via(s, "blog").connect("SELECT 3")
		own := shop.do("SCRIPT LOAD return~1")
		loaded, probed := blog.do("SCRIPT LOAD return~2"), shop.do("SCRIPT LOAD return~3")
		blog.want("SCRIPT EXISTS "+probed, "[1]")
		flood := func(format string) {
			for i := range 20 {
				shop.must(fmt.Sprintf(format, i, strings.Repeat("x", 60_000)))
			}
		}
		flood("EVAL return~%d--%s 0")
		shop.want("EVALSHA "+own+" 0", "1")
		flood("SCRIPT LOAD return~%d--%s")
		shop.want("EVALSHA "+own+" 0", "-NOSCRIPT")
		blog.want("EVALSHA "+loaded+" 0", "2")
		blog.want("EVALSHA "+probed+" 0", "3")
	})
}
