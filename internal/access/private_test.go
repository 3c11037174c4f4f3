package access_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
)

// This file tests the delivery of messages on private channels. private_counts_test.go tests the counts of subscribers.

func TestPrivateMessagesReachOnlyTheirRule(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		// The one name starts with the other.
		shop, shop2 := p.add("shop", privateRule(1)), p.add("shop2", privateRule(2))
		// A proxy that may do everything gets all events, and its subscriptions alone decide.
		others := append(p.add("spy", sharesAll), p.direct("root"), p.proxied("root"))
		kinds := []string{"SUBSCRIBE x", "PSUBSCRIBE *", "SSUBSCRIBE x"}
		ofShop, ofShop2, ofOthers := shop.subscribe(kinds...), shop2.subscribe(kinds...), others.subscribe(kinds...)
		shop.must("PUBLISH x shop", "SPUBLISH x shop")
		shop2.must("PUBLISH x shop2", "SPUBLISH x shop2")
		others.must("PUBLISH x other", "SPUBLISH x other")
		wantMessages(t, ofShop, shop.each("x shop")...)
		wantMessages(t, ofShop2, shop2.each("x shop2")...)
		wantMessages(t, ofOthers, others.each("x other")...)
		p.wantNoRefusals()
	})
}

// TestStoredNamesAreOutOfReach uses the stored name of another application's channel, and of the client's own.
func TestStoredNamesAreOutOfReach(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog, spy := p.add("shop", privateRule(1)), p.add("blog", privateRule(2)), p.add("spy", sharesAll)
		subscribers, stored := shop.subscribe("PSUBSCRIBE *"), internalkey.PrivateChannels("shop")+"x"
		for _, command := range []string{"PUBLISH %s m", "SPUBLISH %s m", "SUBSCRIBE %s", "PSUBSCRIBE %s*"} {
			slices.Concat(shop, blog, spy).want(fmt.Sprintf(command, stored), "-FORBIDDEN")
		}
		// No glob pattern matches a stored name either.
		globs := slices.Concat(blog, spy).subscribe("PSUBSCRIBE ?distcache*", "PSUBSCRIBE \x00dist*")

		_, start := p.direct("root").raw().events(wire.Position{})
		for db := range uint8(4) {
			for _, name := range []string{"shop", "blog", "spy", "proxy2"} {
				forged := wire.Part{Do: wire.DoPublish, DB: db, Key: []byte(stored)}
				p.direct(name).raw().want(change(forged), wire.Denied)
			}
		}
		shop.must("PUBLISH x " + secret)
		for _, name := range []string{"blog", "spy"} {
			c := p.direct(name).raw()
			c.want(watch(start, wire.Filter{Kinds: wire.Published, DB: wire.AnyDB, Prefix: stored}), wire.Denied)
			c.want(load(internalkey.PrivateSubscribers("shop")), wire.Denied)
			c.want(put(internalkey.PrivateSubscribers("shop")), wire.Denied)
			events, _ := c.events(start, wire.Filter{Kinds: wire.AllKinds, DB: wire.AnyDB})
			for _, e := range events {
				if e.Kind == wire.Published || strings.Contains(e.Key, "shop") {
					t.Errorf("%s got an event of the kind %v for %q", name, e.Kind, e.Key)
				}
			}
		}
		wantMessages(t, subscribers, shop.each("x "+secret)...)
		wantMessages(t, globs)
	})
}

// TestNamesOfOneRuleShareChannels includes proxies without passwords, which do not know the rules.
func TestNamesOfOneRuleShareChannels(t *testing.T) {
	testutil.LargeButRaced(t)
	for _, pattern := range []string{"shop-*", "*"} {
		t.Run(pattern, func(t *testing.T) {
			onPlatform(t, func(t *testing.T, p platform) {
				p.Allow(pattern, privateRule(1))
				shop := append(p.admit("shop-worker"), p.proxied("shop-web1"), p.proxied("shop-web2", p.Followers()...))
				// A more specific rule takes its names out.
				p.Allow("shop-test*", privateRule(1))
				apart := append(p.admit("shop-test1"), p.proxied("shop-test2"))
				kinds := []string{"SUBSCRIBE x", "PSUBSCRIBE ?", "SSUBSCRIBE x"}
				ofShop, ofApart := shop.subscribe(kinds...), apart.subscribe(kinds...)
				shop.must("PUBLISH x shop", "SPUBLISH x shop", "PUBLISH longer shop")
				apart.must("PUBLISH x apart", "SPUBLISH x apart")
				wantMessages(t, ofShop, shop.each("x shop")...)
				wantMessages(t, ofApart, apart.each("x apart")...)
				shop.want("PUBSUB NUMSUB x", "[x 5]")
				apart.want("PUBSUB NUMSUB x", "[x 4]")
				p.wantNoRefusals()
			})
		})
	}
}

// TestPrivateChannelsBeyondTheLimitOfFilters fills the requests for events, so that the node cannot add a filter, and
// then makes the servers shorten their filters.
func TestPrivateChannelsBeyondTheLimitOfFilters(t *testing.T) {
	testutil.LargeButRaced(t)
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog := append(p.add("shop", privateRule(1)), p.proxied("shop")), p.add("blog", privateRule(2))
		var rooms []string
		for i := range codec.MaxFilters - 1 {
			rooms = append(rooms, fmt.Sprintf("%croom", 'Ā'+i))
		}
		for _, c := range shop.subscribe("SUBSCRIBE " + strings.Join(rooms, " ")) {
			pending(c) // These are the other confirmations.
		}
		for _, room := range []string{"last", "beyond"} {
			subscribers := shop.subscribe("SUBSCRIBE " + room)
			blog.must("PUBLISH " + room + " blog")
			shop.must("PUBLISH " + room + " shop")
			wantMessages(t, subscribers, shop.each(room+" shop")...)
		}
		p.wantNoRefusals()
	})
}

// TestWatchOfPrivateChannels checks that a node applies a client's filters to the names that the client knows.
func TestWatchOfPrivateChannels(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog := p.add("shop", privateRule(1)), p.add("blog", privateRule(2))
		c := p.direct("shop", p.Followers()...).raw()
		_, start := c.events(wire.Position{})
		blog[1].Connect("PUBLISH x m")
		shop[2].Connect("PUBLISH y m", "SPUBLISH x m", "PUBLISH xx m", "PUBLISH x m", "SELECT 1", "SET x v", "SET y v")
		filters := []wire.Filter{{Kinds: wire.Stored, DB: 1, Prefix: "x"}}
		for _, n := range []int{1, codec.MaxFilters - 2} {
			messages := wire.Filter{Kinds: wire.Published, Prefix: "x", Exact: true}
			filters = append(filters, slices.Repeat([]wire.Filter{messages}, n)...)
			events, _ := c.events(start, filters...)
			var got []string
			for _, e := range events {
				got = append(got, fmt.Sprint(e.Kind, " ", e.DB, " ", e.Key))
			}
			expect(t, fmt.Sprint(len(filters), " filters"), strings.Join(got, ", "), "published 0 x, stored 1 x")
		}
	})
}

// TestPatternCoversPrivateAndSharedChannels uses a rule whose pattern has a special character of glob patterns.
func TestPatternCoversPrivateAndSharedChannels(t *testing.T) {
	testutil.LargeButRaced(t)
	onPlatform(t, func(t *testing.T, p platform) {
		reader := privateRule(2)
		reader.Read.Channels = []string{"news:"}
		p.Allow("blog*", reader)
		blog := append(p.admit("blog"), p.proxied("blog"))
		shop, wiki := p.add("shop", privateRule(1, "news:")), p.add("wiki", privateRule(3))
		append(tenant{blog[3]}, p.entrances...).must("CONFIG SET notify-keyspace-events E$")
		all, both := blog.subscribe("PSUBSCRIBE *"), blog.subscribe("PSUBSCRIBE n*", "PSUBSCRIBE n?w*")
		shared, private := blog.subscribe("SUBSCRIBE news:1", "PSUBSCRIBE news:*"), blog.subscribe("SUBSCRIBE new")
		notified := blog.subscribe("SUBSCRIBE __keyevent@2__:set", "PSUBSCRIBE __key*__:set")
		ofWiki := wiki.subscribe("PSUBSCRIBE n*")

		shop[1].Connect("PUBLISH news:1 shop", "PUBLISH new shop", "SELECT 1", "SET cart v")
		wiki[2].Connect("PUBLISH news:1 wiki")
		blog[0].Connect("PUBLISH new blog", "SELECT 2", "SET post v")
		wantMessages(t, all, "news:1 shop", "new blog", "__keyevent@2__:set post")
		wantMessages(t, both, "news:1 shop", "new blog")
		wantMessages(t, shared, "news:1 shop")
		wantMessages(t, private, "new blog")
		wantMessages(t, notified, "__keyevent@2__:set post")
		wantMessages(t, ofWiki, "news:1 wiki")
		p.wantNoRefusals()

		for _, command := range []string{"PUBLISH news:1 m", "PUBLISH __keyevent@2__:set forged",
			"PUBLISH __redis__:invalidate forged", "SUBSCRIBE __keyevent@1__:set"} {
			blog.want(command, noPerm)
		}
	})
}

func TestChangeOfTheRuleLeavesNoSubscriberDeaf(t *testing.T) {
	testutil.LargeButRaced(t)
	onPlatform(t, func(t *testing.T, p platform) {
		p.Allow("shop*", sharesAll)
		shop, spy, machine := p.admit("shop"), p.add("spy", sharesAll), tenant{p.proxied("shop")}
		for i, step := range []struct {
			pattern         string
			rule            access.Rule
			stays, isShared bool
		}{
			{pattern: "shop*", rule: privateRule(1)},
			{pattern: "shop*", rule: privateRule(2), stays: true},
			{pattern: "wiki", rule: privateRule(3), stays: true},
			{pattern: "shop", rule: privateRule(2)},
			{pattern: "shop", rule: privateRule(2, "news:"), isShared: true},
			{pattern: "shop", rule: privateRule(2)},
			{pattern: "shop", rule: sharesAll, isShared: true},
		} {
			t.Logf("step %d", i)
			kinds := []string{"SUBSCRIBE news:1", "PSUBSCRIBE *"}
			subscribers, translated := shop.subscribe(kinds...), machine.subscribe(kinds...)
			p.Allow(step.pattern, step.rule)
			spy[1].Connect("PUBLISH news:1 spy")
			shop[2].Connect("PUBLISH news:1 shop")
			want := []string{"news:1 shop"}
			if step.isShared {
				want = []string{"news:1 spy", "news:1 shop"}
			}
			wantMessages(t, translated, want...) // The node follows the change for a proxy without passwords.
			if !step.stays {
				want = []string{closed}
			}
			wantMessages(t, subscribers, want...)
			for _, c := range slices.Concat(subscribers, translated) {
				c.Close()
			}
		}
	})
}

// TestSubscriptionDuringAChangeOfTheRule subscribes at many moments around a change, and so also while a server has not
// yet learned of the change. A subscription that stays open must get the next message.
func TestSubscriptionDuringAChangeOfTheRule(t *testing.T) {
	testutil.LargeButRaced(t)
	onPlatform(t, func(t *testing.T, p platform) {
		shop := p.add("shop", sharesAll)
		const moments = 12
		subscribers := shop.subscribe(slices.Repeat([]string{"PING"}, moments)...)
		for i, c := range subscribers {
			delay := time.Duration(i%moments) * 50 * time.Millisecond
			time.AfterFunc(delay, func() { _ = c.Conn.Send([]string{"SUBSCRIBE", "x"}) })
		}
		synctest.Sleep(50 * time.Millisecond)
		p.Allow("shop", privateRule(1))
		shop[0].Connect("PUBLISH x m")
		synctest.Sleep(time.Second)
		for i, c := range subscribers {
			if got := pending(c); !slices.Contains(got, closed) && !slices.Contains(got, "x m") {
				t.Errorf("subscriber %d is open, but got only %q", i, got)
			}
		}
	})
}

// A slowStore is a node that takes slowPosition to report the present position of its change feed.
type slowStore struct{ *raftstore.Store }

const slowPosition = 3 * time.Second

func (s slowStore) Events(ctx context.Context, after wire.Position, of []wire.Filter) ([]wire.Event, wire.Position,
	error) {
	if after.IsZero() {
		time.Sleep(slowPosition)
	}
	return s.Store.Events(ctx, after, of)
}

// TestRuleChangesBetweenCheckAndSubscription changes the rule after SUBSCRIBE has checked it. The server notices the
// change before the subscription exists.
func TestRuleChangesBetweenCheckAndSubscription(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newRuledSite(t, 1)
		s.ChangeRedis = func(cfg *resp.Config) { cfg.RequestTimeout = 2 * slowPosition }
		slow := slowStore{s.Leader().Store}
		s.At("blog", slow).Connect("SUBSCRIBE blog:a") // The server now follows the rules.
		c := s.At("shop", slow).Connect()
		c.Send("SUBSCRIBE shop:a")
		synctest.Wait()
		s.Allow("shop", privateRule(1))
		synctest.Sleep(slowPosition)
		if got := pending(c); !slices.Contains(got, closed) {
			t.Errorf("the subscriber is open on the shared channel, and got %q", got)
		}
	})
}

// TestScriptsAndTransactionsPublishPrivately checks the commands that servers otherwise forward to the leader, which
// knows only the name of the proxy.
func TestScriptsAndTransactionsPublishPrivately(t *testing.T) {
	testutil.LargeButRaced(t)
	onPlatform(t, func(t *testing.T, p platform) {
		shop := append(p.add("shop", privateRule(1)), p.proxied("shop"))
		// This application gives the proxies the right to the shared channel with the same name.
		ofSpy, ofShop := p.add("spy", sharesAll).subscribe("SUBSCRIBE x"), shop.subscribe("SUBSCRIBE x")
		const script = "EVAL redis.call('INCR',KEYS[1])~return~redis.call('PUBLISH','x','m') 1 n"
		for _, commands := range [][]string{{"PUBLISH x m"}, {script}, {"MULTI", "INCR n", "PUBLISH x m", "EXEC"}} {
			shop.must(append([]string{"SELECT 1", "INCR n"}, commands...)...)
			wantMessages(t, ofShop, shop.each("x m")...)
		}
		wantMessages(t, ofSpy)
		shop[1].Connect("SELECT 1").Want(script, "4")
		p.wantNoRefusals()
	})
}

func TestPooledConnectionGetsTheChannelsOfItsNewName(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop, blog := p.add("shop", privateRule(1)), p.add("blog", privateRule(2))
		ofShop := shop.subscribe("SUBSCRIBE x")
		var pooled []redisConn
		for _, e := range shop {
			pooled = append(pooled, e.Connect("SUBSCRIBE x", "UNSUBSCRIBE", "PUBLISH y m", auth("blog"), "SUBSCRIBE x"))
		}
		shop.must(auth("blog"), "PUBLISH x blog", auth("shop"), "PUBLISH x shop")
		wantMessages(t, pooled, blog.each("x blog")...)
		wantMessages(t, ofShop, shop.each("x shop")...)
		slices.Concat(shop, blog).want("PUBSUB NUMSUB x", "[x 3]")
	})
}

func TestLengthOfPrivateChannels(t *testing.T) {
	onPlatform(t, func(t *testing.T, p platform) {
		shop, machine := p.add("shop", privateRule(1)), tenant{p.proxied("shop")}
		both := slices.Concat(shop, machine)
		longest := strings.Repeat("x", wire.MaxWideKey-len(internalkey.PrivateChannels("shop")))
		subscribers := both.subscribe("SUBSCRIBE " + longest)
		both.must("PUBLISH " + longest + " m")
		wantMessages(t, subscribers, both.each(longest+" m")...)
		limit := fmt.Sprintf("-LIMIT a private channel or pattern has up to %d bytes", len(longest))
		shop.want("PUBLISH x"+longest+" m", limit)
		shop.want("SUBSCRIBE x"+longest, limit)
		machine.want("PUBLISH x"+longest+" m", "-LIMIT this private channel is too long")
	})
}
