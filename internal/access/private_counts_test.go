package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/test/testutil"
)

// This file tests the counts of the subscribers of rules with private channels.

// settleCounts lets the servers store their counts, and their copies of each other's counts become outdated.
func settleCounts() { synctest.Sleep(time.Second) }

func TestCountsCoverOneApplication(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog, spy := p.add("shop", privateRule(1)), p.add("blog", privateRule(2)), p.add("spy", sharesAll)
		shop.subscribe("SUBSCRIBE request", "PSUBSCRIBE req*", "SSUBSCRIBE shard")
		blog[1:2].subscribe("SUBSCRIBE request", "SUBSCRIBE "+secret, "PSUBSCRIBE *")
		spy.subscribe("PSUBSCRIBE r*")
		settleCounts()
		for command, want := range map[string][2]string{
			"PUBSUB NUMSUB request":    {"[request 3]", "[request 1]"},
			"PUBLISH request m":        {"6", "2"},
			"PUBSUB CHANNELS":          {"[request]", "[" + secret + " request]"},
			"PUBSUB CHANNELS r*t":      {"[request]", "[request]"},
			"PUBSUB NUMPAT":            {"1", "1"},
			"PUBSUB SHARDNUMSUB shard": {"[shard 3]", "[shard 0]"},
			"SPUBLISH shard m":         {"3", "0"},
			"PUBSUB SHARDCHANNELS":     {"[shard]", "[]"},
		} {
			shop.want(command, want[0])
			blog.want(command, want[1])
		}
		append(spy, p.direct("root"), p.proxied("root")).want("PUBSUB CHANNELS", "[]")

		// An unrestricted client's INFO covers all rules, and the proxy's clients without a password.
		p.Allow("proxy1", access.Rule{Write: databases(15).Write, Serves: servesAll.Serves})
		p.entrances[1].Connect("SELECT 15", "HELLO 3", "CLIENT TRACKING ON", "GET k", "SUBSCRIBE blog:a")
		wantText(p.entrances[1].withPassword("root").Connect(), "INFO stats",
			"pubsub_channels:4\r\npubsub_patterns:3\r\npubsubshard_channels:1\r", "tracking_total_keys:1\r")
		p.wantNoRefusals()
	})
}

func TestCountsOutlastAChangeOfTheDatabases(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop := append(p.add("shop", privateRule(1)), p.proxied("shop"))
		shop.subscribe("SUBSCRIBE x")
		settleCounts()
		_, err := p.Leader().AccessGuard().Change(p.Context(), func(policy *access.Policy) error {
			policy.Rules["shop"] = privateRule(2)
			return nil
		})
		testutil.OK(t, err)
		for range 8 {
			shop.want("PUBSUB NUMSUB x", "[x 4]")
			synctest.Sleep(200 * time.Millisecond)
		}
	})
}

// TestCountsOfASharedChannelOmitOtherRules checks a documented limit: the message still reaches all subscribers.
func TestCountsOfASharedChannelOmitOtherRules(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog := p.add("shop", privateRule(1, "news:")), p.add("blog", privateRule(2, "news:"))
		subscribers := slices.Concat(shop, blog[:1]).subscribe("SUBSCRIBE news:1")
		settleCounts()
		shop.want("PUBSUB NUMSUB news:1", "[news:1 3]")
		blog.want("PUBLISH news:1 m", "1")
		wantMessages(t, subscribers, blog.each("news:1 m")...)
	})
}

func TestReusedNameLearnsNoChannelOfItsPredecessor(t *testing.T) {
	testutil.LargeButRaced(t)
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog := p.add("shop", privateRule(1)), p.add("blog", privateRule(2))
		subscribers, ofBlog := shop.subscribe("SUBSCRIBE "+secret), blog.subscribe("SUBSCRIBE x")
		settleCounts()
		shop.want("PUBSUB CHANNELS", "["+secret+"]")
		p.Change(func(policy *access.Policy) { delete(policy.Rules, "shop") })
		for range 2 { // The second call finds nothing.
			testutil.OK(t, p.Followers()[0].AccessGuard().ForgetSubscribers(p.Context(), "shop"))
		}
		p.Allow("shop", privateRule(3))
		shop.want("PUBSUB CHANNELS", "[]")
		wantMessages(t, subscribers, closed)

		// The removal leaves the neighbor alone.
		blog.want("PUBLISH x m", "3")
		wantMessages(t, ofBlog, blog.each("x m")...)
	})
}

func TestIdleApplicationsShareTheirLogEntries(t *testing.T) {
	testutil.Large(t)
	onPlatform(t, func(t *testing.T, p platform) {
		const seconds = 30
		entries := func() uint64 {
			settleCounts()
			before := p.Leader().Status().Applied
			synctest.Sleep(seconds * time.Second)
			return p.Leader().Status().Applied - before
		}
		first := p.add("app", privateRule(1))
		first.subscribe("SUBSCRIBE x")
		one := entries()
		for i := range 19 {
			p.add(fmt.Sprint("app", i), privateRule(1)).subscribe("SUBSCRIBE x")
		}
		if twenty := entries(); twenty > one+2*seconds {
			t.Errorf("in %d s, one application has written %d log entries, and twenty %d", seconds, one, twenty)
		}
		first.want("PUBSUB NUMSUB x", "[x 3]")
	})
}

// TestLargeCountsLeaveRoomForOtherApplications has more counts than fit into the space for internal records.
func TestLargeCountsLeaveRoomForOtherApplications(t *testing.T) {
	testutil.Large(t)
	onPlatform(t, func(t *testing.T, p platform) {
		var channels []string
		for i := range 260 {
			channels = append(channels, fmt.Sprintf("%04000d", i))
		}
		for i := range 9 {
			neighbor := p.add(fmt.Sprint("app", i), privateRule(1))
			for _, c := range neighbor.subscribe("SUBSCRIBE " + strings.Join(channels, " ")) {
				pending(c) // These are the other confirmations.
			}
		}
		shop := p.add("shop", privateRule(2))
		shop.subscribe("SUBSCRIBE x")
		settleCounts()
		shop.want("PUBSUB NUMSUB x", "[x 3]")
		for _, e := range p.entrances {
			if log := e.warnings(); strings.Contains(log, "cannot store the number of subscribers") {
				t.Errorf("got the log:\n%s", log)
			}
		}
	})
}
