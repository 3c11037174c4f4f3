package resp_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// This file tests subscribers and tracking clients under faults and at their limits, on the fake clock.

// A faultyFeed is a slowFeed whose requests for events can fail.
type faultyFeed struct {
	*slowFeed
	gap  atomic.Bool // whether the next response reports missed events
	down atomic.Bool // whether all requests for events fail
	slow atomic.Bool // whether requests for events take 100 ms longer than other requests

	lateResults atomic.Bool // whether the result of a commit arrives long after its events
}

func (s *faultyFeed) Events(ctx context.Context, after wire.Position, of []wire.Filter) ([]wire.Event,
	wire.Position, error) {
	if s.slow.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	events, next, err := s.slowFeed.Events(ctx, after, of)
	switch {
	case s.down.Load():
		return nil, wire.Position{}, wire.Disconnected
	// The hub ignores the response to a request that it has abandoned, and a real store would report the gap again.
	case !after.IsZero() && ctx.Err() == nil && s.gap.CompareAndSwap(true, false):
		return nil, wire.Position{}, store.ErrMissed
	}
	return events, next, err
}

func (s *faultyFeed) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if s.lateResults.Load() {
		defer time.Sleep(100 * time.Millisecond)
	}
	return s.slowFeed.Commit(ctx, parts)
}

// A pushServer is a server in a bubble.
type pushServer struct {
	*resp.Server
	feed    *faultyFeed
	connect func() fronttest.Client
}

func startPushServer(t *testing.T, limits resp.Limits) pushServer {
	feed := &faultyFeed{slowFeed: newSlowFeed(t)}
	s, err := resp.New(resp.Config{Store: feed, AllowFlush: true, Limits: limits})
	testutil.OK(t, err)
	return pushServer{s, feed, fronttest.Host(t, s)}
}

// dial connects to s and sends the setup commands, whose replies it ignores.
func (s pushServer) dial(setup ...string) pushClient {
	c := pushClient{s.connect()}
	c.SetDeadline(time.Now().Add(10 * time.Minute))
	return c.prepare(setup...)
}

// wantEnd checks that the server sends last and then closes the connection.
func (c pushClient) wantEnd(last string) {
	c.Helper()
	if got := c.Rest(); got != last {
		c.Errorf("the last bytes are %q, want %q", got, last)
	}
}

func TestGapIsReported(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		subscribers := []pushClient{s.dial("SUBSCRIBE c"), s.dial("HELLO 3", "PSUBSCRIBE __key*"),
			s.dial("SSUBSCRIBE c")}
		former := s.dial("SUBSCRIBE c", "UNSUBSCRIBE")
		trackers := []pushClient{s.dial("HELLO 3", "CLIENT TRACKING ON", "GET k"),
			s.dial("HELLO 3", "CLIENT TRACKING ON BCAST")}
		s.feed.gap.Store(true)
		for _, c := range subscribers {
			c.wantEnd("")
		}
		for _, c := range trackers {
			c.do("", "invalidate _")
		}
		if n := s.Stats().TrackedKeys; n != 0 {
			t.Errorf("%d keys are still tracked", n)
		}
		trackers[0].do("GET k", "_")
		former.do("SET k v", "+OK")
		for _, c := range trackers {
			c.do("", "invalidate k")
		}
	})
}

// TestFeedOutage checks that subscribers wait through short outages, but not through a long one.
func TestFeedOutage(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		pub, sub := s.dial(), s.dial("SUBSCRIBE c")
		for range 3 {
			s.feed.down.Store(true)
			pub.do("PUBLISH c late", ":1")
			synctest.Sleep(25 * time.Second)
			s.feed.down.Store(false)
			sub.do("", "message c late")
		}
		s.feed.down.Store(true)
		sub.wantEnd("")
	})
}

// TestFailedFeedInvalidatesCaches checks that the invalidation follows the first failure, long before a gap is assumed.
func TestFailedFeedInvalidatesCaches(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		c := s.dial("HELLO 3", "CLIENT TRACKING ON", "GET k")
		s.feed.down.Store(true)
		synctest.Sleep(codec.MaxWatchWait + 100*time.Millisecond)
		s.feed.down.Store(false)
		c.do("PING", "invalidate _", "+PONG")
	})
}

func TestSubscribersAreNotIdle(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{IdleTimeout: time.Second})
		idle, sub, target := s.dial("PING"), s.dial("SUBSCRIBE c"), s.dial("HELLO 3")
		target.Send(command("CLIENT", "ID"))
		s.dial("HELLO 3", "SUBSCRIBE other", "CLIENT TRACKING ON REDIRECT "+target.next()[1:], "GET k")
		synctest.Sleep(5 * time.Second)
		idle.wantEnd("")
		s.dial("PUBLISH c m", "SET k v")
		target.do("", "invalidate k")
		sub.do("UNSUBSCRIBE", "message c m", "unsubscribe c :0")
		sub.wantEnd("")
	})
}

// names returns n names that start with prefix, separated by spaces.
func names(prefix string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprint(&b, " ", prefix, i)
	}
	return b.String()
}

// TestTrackingTableEvicts checks that every key that a client has read is either tracked or invalidated, when the table
// is limited by its setting and by memory.
func TestTrackingTableEvicts(t *testing.T) {
	for _, c := range []struct {
		name, setup, prefix string
		keys, limit         int
	}{
		{"setting", "CONFIG SET tracking-table-max-keys 10", "k", 50, 10},
		{"memory", "PING", strings.Repeat("k", 4000), 800, 40 << 20 / 16 / 4000},
	} {
		testutil.RunBubble(t, c.name, func(t *testing.T) {
			s := startPushServer(t, resp.Limits{MaxUntaken: 1 << 20})
			client, keys := s.dial("HELLO 3", c.setup, "CLIENT TRACKING ON"), strings.Fields(names(c.prefix, c.keys))
			invalidated := make(map[string]bool)
			collect := func() {
				client.Send(command("PING"))
				for got := client.next(); got != "+PONG"; got = client.next() {
					if key, found := strings.CutPrefix(got, "invalidate "); found {
						invalidated[key] = true
					}
				}
			}
			for some := range slices.Chunk(keys, 50) {
				client.do("EXISTS " + strings.Join(some, " "))
				collect()
			}
			if n := int(s.Stats().TrackedKeys); n == 0 || n > c.limit || n+len(invalidated) != c.keys {
				t.Fatalf("%d keys: %d tracked, %d invalidated, limit %d", c.keys, n, len(invalidated), c.limit)
			}
			kept := keys[slices.IndexFunc(keys, func(key string) bool { return !invalidated[key] })]
			s.dial("SET " + kept + " v")
			client.do("", "invalidate "+kept)
		})
	}
}

// subscribeAll sends a lower-case command that subscribes to n names, and checks the confirmations.
func (c pushClient) subscribeAll(verb, prefix string, n int) {
	c.Helper()
	c.do(verb + names(prefix, n))
	var want strings.Builder
	for i := range n {
		name := fmt.Sprint(prefix, i)
		fmt.Fprintf(&want, "*3\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n:%d\r\n", len(verb), verb, len(name), name, i+1)
	}
	c.Want(want.String())
}

func TestSubscriptionLimits(t *testing.T) {
	testutil.RunBubble(t, "per connection", func(t *testing.T) {
		c := startPushServer(t, resp.Limits{}).dial("SUBSCRIBE a", "PSUBSCRIBE a*")
		c.do("SSUBSCRIBE"+names("c", 1<<16-1), "-LIMIT a connection has up to 65536 subscriptions here")
		c.do("SUBSCRIBE "+strings.Repeat("c", 4097), "-LIMIT a channel or pattern has up to 4096 bytes here")
		c.do("SUBSCRIBE second", "subscribe second :3")
	})
	testutil.RunBubble(t, "patterns", func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		first, second := s.dial("PSUBSCRIBE a*"), s.dial()
		const refused = "-LIMIT a server has up to 8192 pattern subscriptions here"
		second.do("PSUBSCRIBE"+names("p", 8192), refused)
		second.subscribeAll("psubscribe", "p", 8191)
		first.do("PSUBSCRIBE b*", refused)
		first.do("SUBSCRIBE b", "subscribe b :2")
		second.do("PUNSUBSCRIBE p0", "punsubscribe p0 :8190")
		first.do("PSUBSCRIBE b*", "psubscribe b* :3")
	})
	testutil.RunBubble(t, "memory", func(t *testing.T) {
		s, long := startPushServer(t, resp.Limits{MaxUntaken: 1 << 20}), strings.Repeat("c", 4000)
		first, second := s.dial(), s.dial()
		first.subscribeAll("subscribe", long, 100)
		second.do("SUBSCRIBE"+names(long, 100),
			"-OVERLOADED there is no memory for more subscriptions; see the server's -memory-limit")
		first.Close()
		synctest.Sleep(time.Second)
		second.subscribeAll("subscribe", long, 100)
	})
}

func TestPipelinedMessagesShareCommits(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const messages = 100
		s := startPushServer(t, resp.Limits{})
		pub, sub := s.dial(), s.dial("PSUBSCRIBE c*")
		synctest.Sleep(time.Second) // Let the server write its number of subscribers.
		before, pipeline := s.feed.commits.Load(), ""
		for i := range messages {
			pipeline += command("PUBLISH", fmt.Sprint("c", i%3), fmt.Sprint(i))
		}
		pub.Send(pipeline)
		for i := range messages {
			pub.do("", ":1")
			sub.do("", fmt.Sprintf("pmessage c* c%d %d", i%3, i))
		}
		if n := s.feed.commits.Load() - before; n > messages/10 {
			t.Errorf("%d messages took %d commits", messages, n)
		}
	})
}

// TestLeavingSubscriberIsNotCounted publishes a message while UNSUBSCRIBE waits for earlier messages.
func TestLeavingSubscriberIsNotCounted(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		pub, sub := s.dial(), s.dial("SUBSCRIBE c")
		pub.do("PUBLISH c first", ":1")
		s.feed.slow.Store(true)
		sub.do("UNSUBSCRIBE")
		synctest.Wait()
		pub.do("PUBLISH c second", ":0")
		sub.do("", "message c first", "unsubscribe c :0")
	})
}

// TestWriteWaitsForPipelinedSubscribe sends commands as Celery does. It replaces a subscription without waiting for the
// replies, and causes the awaited message through another connection.
func TestWriteWaitsForPipelinedSubscribe(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		pub, sub := s.dial(), s.dial("SUBSCRIBE old")
		s.feed.slow.Store(true)
		sub.Send(command("UNSUBSCRIBE", "old") + command("SUBSCRIBE", "new"))
		synctest.Wait()
		pub.prepare("PUBLISH new result")
		sub.do("", "unsubscribe old :0", "subscribe new :1", "message new result")

		// Now the SUBSCRIBE arrives while the server is executing the UNSUBSCRIBE.
		for _, line := range []string{"UNSUBSCRIBE new", "SUBSCRIBE next"} {
			sub.do(line)
			synctest.Wait()
		}
		pub.prepare("PUBLISH next result")
		sub.do("", "unsubscribe new :0", "subscribe next :1", "message next result")
	})
}

func TestInvalidationFollowsOwnWrite(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		s.feed.lateResults.Store(true)
		for _, mode := range []string{"", "BCAST"} {
			c := s.dial("HELLO 3", "CLIENT TRACKING ON "+mode, "EXISTS h")
			c.do("HSET h f 1", ":1", "invalidate h")
			c.prepare("MULTI", "FLUSHDB").do("EXEC", "+OK", "invalidate _")
			c.do("PING", "+PONG")
		}
	})
}

// TestDisconnectReturnsMemory disconnects clients that have subscriptions, unread messages, tracked keys and a blocked
// command.
func TestDisconnectReturnsMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		srv, err := resp.New(resp.Config{Store: newSlowFeed(t)})
		testutil.OK(t, err)
		memory := serve.NewBudget(serve.Of(srv).Limits())
		serve.Of(srv).SetBudget(memory)
		isFree := func(p *budget.Pool) bool {
			free := p.TryTake(p.Limit())
			if free {
				p.Give(p.Limit())
			}
			return free
		}
		s := pushServer{Server: srv, connect: fronttest.Host(t, srv)}
		clients := []pushClient{s.dial("SUBSCRIBE c", "PSUBSCRIBE __key*"), s.dial(),
			s.dial("HELLO 3", "CLIENT TRACKING ON", "MGET a b"), s.dial("HELLO 3", "CLIENT TRACKING ON BCAST PREFIX p")}
		clients[1].do("BLPOP" + names("l", 100) + " 0")
		pub := s.dial()
		for range 8 {
			pub.Send(command("PUBLISH", "c", strings.Repeat("m", 1<<20)))
			pub.do("", ":1")
		}
		if synctest.Sleep(time.Second); isFree(memory.Requests) || isFree(memory.Work) {
			t.Fatal("the clients hold no memory")
		}
		for _, c := range clients {
			c.Close()
		}
		if synctest.Sleep(time.Second); !isFree(memory.Requests) || !isFree(memory.Work) {
			t.Error("memory is still in use")
		}
	})
}

func TestSettingSelectsNotificationsForOtherPatterns(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		c, unset := s.dial(), s.dial("PSUBSCRIBE *")
		c.do("CONFIG SET notify-keyspace-events Eg", "+OK")
		deletions, named := s.dial("PSUBSCRIBE *"), s.dial("SUBSCRIBE __keyspace@0__:k")
		c.do("CONFIG SET notify-keyspace-events KA", "+OK")
		all, unrelated := s.dial("PSUBSCRIBE *:?"), s.dial("PSUBSCRIBE e*")
		c.prepare("SET k v", "DEL k", "PUBLISH e:x m")
		unset.do("", "pmessage * e:x m")
		unrelated.do("", "pmessage e* e:x m")
		deletions.do("", "pmessage * __keyevent@0__:del k", "pmessage * e:x m")
		named.do("", "message __keyspace@0__:k set", "message __keyspace@0__:k del")
		all.do("", "pmessage *:? __keyspace@0__:k set", "pmessage *:? __keyspace@0__:k del", "pmessage *:? e:x m")
	})
}

func TestPushesIgnoreClientReply(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startPushServer(t, resp.Limits{})
		c, other := s.dial("HELLO 3"), s.dial()
		for _, line := range []string{"CLIENT REPLY OFF", "CLIENT TRACKING ON", "GET k", "BLPOP l 0.01"} {
			c.do(line)
		}
		c.do("SUBSCRIBE a", "subscribe a :1")
		for _, line := range []string{"MULTI", "PING", "SUBSCRIBE b", "INCR n"} {
			c.do(line)
		}
		c.do("EXEC", "subscribe b :2")
		other.prepare("SET k v", "PUBLISH b m")
		c.do("", "invalidate k", "message b m")
		c.do("CLIENT REPLY ON", "+OK")
		c.prepare("MULTI", "CLIENT REPLY OFF").do("EXEC", "-ERR Command not allowed inside a transaction")
		c.do("GET n", "1")
	})
}
