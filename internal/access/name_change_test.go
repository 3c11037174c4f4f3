package access_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// This file tests pooled connections, which pass from one application to the next.

func auth(name string) string { return "AUTH " + passwordOf(name) }

// wantText checks that the reply to command contains each of the texts.
func wantText(c redisConn, command string, texts ...string) {
	c.T.Helper()
	reply := c.Do(command)
	for _, text := range texts {
		if !strings.Contains(reply, text) {
			c.T.Errorf("%s: got %q, want %q in it", command, reply, text)
		}
	}
}

func TestIdleConnectionChangesItsName(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop, blog := via(s, "shop"), via(s, "blog")
		via(s, "reader")
		via(s, "root").Connect("CONFIG SET slowlog-log-slower-than 0")
		for _, greeting := range []string{auth("blog"), "HELLO 2 AUTH blog " + passwordOf("blog")} {
			c := shop.Connect("CLIENT SETNAME "+secret, "CLIENT SETINFO lib-name "+secret, "SELECT 1", "SET k "+secret,
				"CLIENT SETINFO lib-ver "+secret, "WATCH k", "UNWATCH", "SUBSCRIBE shop:a", "UNSUBSCRIBE",
				"CLIENT TRACKING ON", "CLIENT TRACKING OFF")
			synctest.Sleep(time.Second)
			c.Must(greeting)
			wantText(c, "CLIENT INFO", " name= age=0 ", " db=0 ", " user=blog ", " lib-name= lib-ver= tot-cmds=1 ")
			if log := c.Do("SLOWLOG GET 100"); strings.Contains(log, secret) || strings.Contains(log, "WATCH") {
				t.Errorf("the slow log shows commands of the first name: %s", log)
			}
			c.Want("SELECT 1", "OK")
			c.Want("GET k", noPerm)
			c.Want("INCR k", noPerm)
		}

		c := blog.Connect("SELECT 3", "SET k v", auth("reader"))
		c.Want("GET k", "v")
		c.Want("GETDEL k", noPerm)
		c.Must(auth("shop"), "SET k in-0")
		shop.Connect().Want("GET k", "in-0")

		c = shop.Connect("SUBSCRIBE shop:a", "RESET", auth("blog"), "CLIENT SETNAME kept", auth("blog"))
		c.Want("CLIENT GETNAME", "kept")
		s.setPasswords("shop")
		c.Want("ACL WHOAMI", "blog")
		s.setPasswords("blog")
		expect(t, "after the removal of the new name's password", c.Arrived(), closed)
	})
}

func TestBusyConnectionIsClosedByAnotherName(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop := via(s, "shop")
		via(s, "blog")
		states := map[string]func(c redisConn){
			"WATCH":      func(c redisConn) { c.Must("WATCH k") },
			"MULTI":      func(c redisConn) { c.Must("MULTI", "SET k queued") },
			"subscriber": func(c redisConn) { c.Must("SUBSCRIBE shop:a") },
			"tracking":   func(c redisConn) { c.Must("CLIENT TRACKING ON") },
			"REDIRECT":   func(c redisConn) { shop.Connect("CLIENT TRACKING ON REDIRECT " + c.Do("CLIENT ID")) },
			"failed WATCH": func(c redisConn) {
				c.Must("SELECT 3")
				c.Want("WATCH k", noPerm)
				c.Must("SELECT 0")
			},
		}
		greetings := []string{auth("blog"), "HELLO 2 AUTH default " + passwordOf("blog"), auth("nobody")}
		for state, enter := range states {
			for _, greeting := range greetings {
				c := shop.Connect()
				enter(c)
				c.Send(greeting, "SET k later", "EXEC")
				expect(t, state+", "+greeting, c.Receive(), wrongPass)
				expect(t, state+", after "+greeting, c.Receive(), closed)
			}
		}
		silent := shop.Connect()
		silent.Send("CLIENT REPLY OFF", auth("blog"), "SET k later")
		expect(t, "without replies", silent.Receive(), closed)
		shop.Connect("WATCH k", auth("shop")).Want("GET k", "nil")
		if log := shop.warnings(); !strings.Contains(log, "cannot change its name") || strings.Contains(log, secret) {
			t.Errorf("want a warning that shows no password, got:\n%s", log)
		}
	})
}

func TestWrongPasswordEndsTheEarlierRights(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		c := via(s, "shop").Connect("SET k v")
		via(s, "blog")
		for _, greeting := range []string{auth("nobody"), "HELLO 2 AUTH blog " + passwordOf("shop")} {
			c.Want(greeting, wrongPass)
			c.Want("GET k", noAuth)
			c.Must(auth("shop"))
			c.Want("GET k", "v")
		}
		c.Want(auth("nobody"), wrongPass)
		c.Must(auth("blog"))
		c.Want("GET k", noPerm)
	})
}

func TestConnectionCountsForItsNewName(t *testing.T) {
	const maxConns = 8
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop := configured(s, via, "shop", func(cfg *resp.Config) { cfg.MaxConns = maxConns })
		blog := via(s, "blog")
		for range maxConns {
			shop.Connect(auth("blog"))
		}
		synctest.Wait()
		blog.anonymous().Want(auth("blog"), "-ERR max number of clients")
		for range maxConns / 2 {
			synctest.Wait() // A connection that was refused or has given way keeps its slot until it has ended.
			shop.Connect("GET k")
		}
	})
}

// TestNewNameIsNoWorker checks that a connection stops making its database's commands wait through an outage.
func TestNewNameIsNoWorker(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop := configured(s, via, "shop", func(cfg *resp.Config) { cfg.OutageWait = time.Minute })
		via(s, "blog")
		c := shop.Connect("RPUSH jobs a", "BLPOP jobs 0", auth("blog"), "SELECT 3")
		s.Leader().Isolate()
		synctest.Sleep(time.Second)
		c.Want("GET k", "-UNAVAILABLE")
	})
}

func TestInfoCountsTheClientsOfOneName(t *testing.T) {
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop, blog, root := via(s, "shop"), via(s, "blog"), via(s, "root")
		want := func(c redisConn, connected, others int) {
			t.Helper()
			synctest.Sleep(time.Second)
			wantText(c, "INFO clients", fmt.Sprintf("connected_clients:%d\r", connected),
				fmt.Sprintf("pubsub_clients:%d\r\ntracking_clients:%[1]d\r\nblocked_clients:%[1]d\r", others))
		}
		subscriber := shop.Connect("SUBSCRIBE shop:a", "SUBSCRIBE shop:b")
		tracker, worker := shop.Connect("CLIENT TRACKING ON", "CLIENT TRACKING ON"), shop.Connect()
		worker.Send("BLPOP jobs 0")
		c := blog.Connect()
		want(c, 1, 0)
		c.Must(auth("root"))
		want(c, 4, 1)
		c.Must(auth("shop"))
		want(c, 4, 1)
		subscriber.Must("RESET")
		tracker.Must("CLIENT TRACKING OFF")
		root.Connect("RPUSH jobs a")
		want(c, 4, 0)
	})
}

func TestScriptsOfOneNameEvictNoOthers(t *testing.T) {
	testutil.LargeButRaced(t)
	eachPasswordRoute(t, func(t *testing.T, via route) {
		s := newRuledSite(t, 2)
		shop, blog := via(s, "shop").Connect(), via(s, "blog").Connect("SELECT 3")
		own := shop.Do("SCRIPT LOAD return~1")
		loaded, probed := blog.Do("SCRIPT LOAD return~2"), shop.Do("SCRIPT LOAD return~3")
		blog.Want("SCRIPT EXISTS "+probed, "[1]")
		flood := func(format string) {
			for i := range 20 {
				shop.Must(fmt.Sprintf(format, i, strings.Repeat("x", 60_000)))
			}
		}
		flood("EVAL return~%d--%s 0")
		shop.Want("EVALSHA "+own+" 0", "1")
		flood("SCRIPT LOAD return~%d--%s")
		shop.Want("EVALSHA "+own+" 0", "-NOSCRIPT")
		blog.Want("EVALSHA "+loaded+" 0", "2")
		blog.Want("EVALSHA "+probed+" 0", "3")
	})
}
