package resp_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// TestCutOffNodeEndsConnections checks which connections a node keeps when it has lost its leader for long. On the
// others, a write that the client has given up on could arrive after the outage.
func TestCutOffNodeEndsConnections(t *testing.T) {
	for _, node := range []string{"n1", "n2"} { // the leader and a follower
		testutil.RunBubble(t, node, func(t *testing.T) {
			if node == "n1" {
				testutil.LargeButRaced(t) // Simulating the election is slow.
			}
			c := startSentinels(t, resp.Config{QueueWait: time.Minute}, "")
			worker := c.dial(node, "SELECT 1", "BLPOP jobs 0.01", "SET progress 1")
			producer := c.dial(node, "SELECT 1", "RPUSH other 1")
			subscriber, events := c.dial(node, "SUBSCRIBE news"), c.dial(node, "SUBSCRIBE +reboot")
			site, formerProducer := c.dial(node, "SET session in"), c.dial(node, "SELECT 1", "LLEN jobs", "GET k")
			invalidations := c.dial(node)
			caching := c.dial(node, "CLIENT TRACKING ON REDIRECT "+invalidations.ask("CLIENT ID")[1:])
			invalidations.prepare("SUBSCRIBE __redis__:invalidate")
			majority := c.dial("n3", "SET session in")

			for range 2 {
				c.Nodes[node].Isolate()
				for _, ended := range []pushClient{site, formerProducer} {
					if rest := ended.Rest(); rest != "" {
						t.Errorf("got %q, want the end of the connection", rest)
					}
				}
				site, formerProducer = c.dial(node, "ECHO again"), c.dial(node, "ECHO again")
				synctest.Sleep(10 * time.Second)
				c.Nodes[node].Heal()
				c.await(node, "PING", "+PONG")
				for _, kept := range []pushClient{worker, producer, caching, majority, site} {
					kept.do("ECHO connected", "connected")
				}
				subscriber.do("PING connected", "pong connected")
				events.do("PING connected", "pong connected")
			}
		})
	}
}

// TestCutOffNodeKeepsWaitingConnections checks that Config.OutageWait keeps every connection open.
func TestCutOffNodeKeepsWaitingConnections(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		c := startSentinels(t, resp.Config{OutageWait: time.Minute}, "")
		idle := c.dial("n2", "PING")
		c.Nodes["n2"].Isolate()
		synctest.Sleep(10 * time.Second)
		idle.do("ECHO connected", "connected")
	})
}
