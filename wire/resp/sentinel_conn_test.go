package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

const noAuth = "-NOAUTH Authentication required."

func TestSentinelWithoutPassword(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{Sentinel: []string{"mymaster"}, Password: "secret", AllowFlush: true})
		anonymous, member := dialPush(t, addr), dialPush(t, addr, "AUTH secret")
		for _, line := range []string{askMaster, "SENTINEL MASTERS", "SENTINEL MASTER mymaster",
			"SENTINEL REPLICAS mymaster", "SENTINEL SLAVES mymaster", "SENTINEL SENTINELS mymaster", "PING",
			"CLIENT SETNAME app", "CLIENT SETINFO LIB-NAME lib"} {
			anonymous.do(line, member.ask(line))
		}
		for _, line := range []string{"GET k", "SET k v", "INFO", "ROLE", "SELECT 1", "MULTI", "CLIENT LIST", "ECHO a",
			"CONFIG GET *", "PUBSUB CHANNELS", "PUBLISH news a", "SENTINEL FAILOVER mymaster", "SENTINEL MYID",
			"SENTINEL CKQUORUM mymaster", "SUBSCRIBE news", "SUBSCRIBE +switch-master news",
			"SSUBSCRIBE +switch-master",
			"SUBSCRIBE __keyspace@0__:k", "PSUBSCRIBE news*", "PSUBSCRIBE __key*",
			"PSUBSCRIBE " + strings.Repeat("*", 65)} {
			anonymous.do(line, noAuth)
		}
		if got := anonymous.ask("HELLO 3"); !strings.Contains(got, "proto :3") {
			t.Errorf("HELLO 3: got %q", got)
		}
		anonymous.do("GET k", noAuth)
		anonymous.do("HELLO 3 AUTH default wrong", "-WRONGPASS invalid username-password pair or user is disabled.")
		anonymous.do("AUTH secret", "+OK")
		anonymous.do("SET k v", "+OK")

		greedy := dialPush(t, addr)
		for i := range 16 {
			greedy.prepare("PSUBSCRIBE " + strings.Repeat("*", i+1))
		}
		greedy.do("SUBSCRIBE +sdown", noAuth)
		greedy.do("PUNSUBSCRIBE *", "punsubscribe * :15")
		greedy.do("SUBSCRIBE +sdown", "subscribe +sdown :16")

		_, addr = start(t, resp.Config{Password: "secret"})
		for _, line := range []string{askMaster, "PING", "SUBSCRIBE +switch-master", "PSUBSCRIBE *", "HELLO 3"} {
			if got := dialPush(t, addr).ask(line); !strings.HasPrefix(got, "-NOAUTH") {
				t.Errorf("%s without Config.Sentinel: got %q, want NOAUTH", line, got)
			}
		}
	})
}

// TestTrackingWithoutPassword checks the greeting of valkey-go. Tracking must reveal nothing before AUTH, and must work
// afterwards, because the client relies on it.
func TestTrackingWithoutPassword(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, addr := start(t, resp.Config{Sentinel: []string{"mymaster"}, Password: "secret"})
		c, writer := dialPush(t, addr, "HELLO 3"), dialPush(t, addr, "AUTH secret")
		for _, options := range []string{"ON BCAST", "ON REDIRECT 1", "ON OPTOUT PREFIX k"} {
			c.do("CLIENT TRACKING "+options, noAuth)
		}
		c.do("CLIENT TRACKING ON OPTOUT", "+OK")
		c.do("GET k", noAuth)
		if n := s.Stats().TrackingClients; n != 0 {
			t.Errorf("%d clients are tracking before AUTH", n)
		}
		c.prepare("AUTH secret", "GET k")
		writer.do("SET k v", "+OK")
		c.do("", "invalidate k")
	})
}

// TestSentinelEventsWithoutPassword checks that a subscriber without the password gets Sentinel's events, but no other
// messages and no keyspace notifications, and that it cannot change which events are published.
func TestSentinelEventsWithoutPassword(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startSentinels(t, resp.Config{Sentinel: []string{"cache"}, Password: "secret", AllowFlush: true}, "")
		member := c.dial("n2", "AUTH secret", askMaster, "CONFIG SET notify-keyspace-events KEA")
		channel := c.dial("n2", "SENTINEL MASTER made-up", "SUBSCRIBE +switch-master")
		pattern := c.dial("n2")
		pattern.do("PSUBSCRIBE * __key* news", "psubscribe * :1", "psubscribe __key* :2", "psubscribe news :3")
		witness := c.dial("n2", "AUTH secret", "SUBSCRIBE news")
		member.do("SET k v", "+OK")
		member.do("PUBLISH news private", ":1")
		witness.do("", "message news private")

		member.do("SENTINEL FAILOVER cache", "+OK")
		event := "+switch-master cache n1.test 6379 " + c.Leader().Config.Name + ".test 6379"
		pattern.do("", "pmessage * "+event)
		channel.do("", "message "+event, "message "+strings.Replace(event, "cache", "mymaster", 1))
		channel.do("UNSUBSCRIBE", "unsubscribe +switch-master :0")
	})
}

// TestSentinelMode replays the commands with which StackExchange.Redis opens its two kinds of connections.
func TestSentinelMode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const probe = "SENTINEL MASTERS, INFO replication"
		for _, c := range []struct {
			names          []string
			commands, want string
		}{
			{[]string{"m"}, probe, "sentinel"},
			{[]string{"m"}, "HELLO 2, AUTH default a, " + probe + ", PING, ROLE, " + probe, "sentinel"},
			{[]string{"m"}, "CLIENT SETNAME web, CONFIG GET databases, " + probe, "standalone"},
			{[]string{"m"}, "CLIENT SETNAME web, " + probe, "standalone"},
			{[]string{"m"}, "CONFIG GET databases, " + probe, "standalone"},
			{[]string{"m"}, probe + ", GET k, " + probe, "standalone"},
			{[]string{"m"}, "PING", "standalone"},
			{nil, probe, "standalone"},
		} {
			_, addr := start(t, resp.Config{Sentinel: c.names})
			client := dialPush(t, addr, strings.Split(c.commands, ", ")...)
			client.Send(command("INFO", "server") + command("GET", "k"))
			if got := client.next(); !strings.Contains(got, "redis_mode:"+c.want+"\r\n") {
				t.Errorf("with the names %q, after %s: want the mode %s, got\n%s", c.names, c.commands, c.want, got)
			}
		}
	})
}
