package resp_test

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A pushClient is a test connection that can receive pushes.
type pushClient struct{ fronttest.Client }

// dialPush connects to addr and sends the setup commands, whose replies it ignores.
func dialPush(t *testing.T, addr string, setup ...string) pushClient {
	return pushClient{fronttest.Dial(t, addr)}.prepare(setup...)
}

// prepare sends the setup commands, ignores their replies, and returns c.
func (c pushClient) prepare(setup ...string) pushClient {
	for _, line := range setup {
		c.Send(command(strings.Fields(line)...))
		c.next()
	}
	return c
}

// next reads one reply or push, and returns its elements separated by spaces.
func (c pushClient) next() string {
	line := c.Line()
	if line == "" {
		c.FailNow()
	}
	n, _ := strconv.Atoi(line[1:])
	switch {
	case line[0] == '$' && n >= 0:
		bulk := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(c, bulk)
		testutil.OK(c, err)
		return string(bulk[:n])
	case line[0] == '%':
		n *= 2
	case line[0] != '*' && line[0] != '>':
		return line
	}
	var all []string
	for range n {
		all = append(all, c.next())
	}
	return strings.Join(all, " ")
}

// do sends the command in line, unless line is empty, and expects the given replies and pushes.
func (c pushClient) do(line string, want ...string) {
	c.Helper()
	if line != "" {
		c.Send(command(strings.Fields(line)...))
	}
	for _, w := range want {
		if got := c.next(); got != w {
			c.Fatalf("%.80s: got %.200q, want %.200q", line, got, w)
		}
	}
}

func TestPublishSubscribe(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, addr := start(t, resp.Config{})
		pub, sub := dialPush(t, addr, "SELECT 3", "PUBLISH news early"), dialPush(t, addr)
		sub.do("SUBSCRIBE news news", "subscribe news :1", "subscribe news :1")
		sub.do("PSUBSCRIBE n*s", "psubscribe n*s :2")
		sub.do("SSUBSCRIBE news", "ssubscribe news :1")
		pub.do("PUBLISH news a", ":2")
		pub.do("SPUBLISH news b", ":1")
		pub.do("EVAL return(redis.call('publish','nets','c')) 0", ":1")
		pub.do("PUBSUB NUMSUB news", "news :1")
		sub.do("UNSUBSCRIBE", "message news a", "pmessage n*s news a", "smessage news b", "pmessage n*s nets c",
			"unsubscribe news :1")
		sub.do("PING x", "pong x")
		sub.do("RESET", "+RESET")
		if n := s.Stats().Subscriptions; n != 0 {
			t.Errorf("%d subscriptions are left", n)
		}
	})
}

func TestSlowSubscriber(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, addr := start(t, resp.Config{Limits: resp.Limits{MaxUntaken: 1 << 20, WriteTimeout: testutil.Timeout}})
		pub, slow, fast := dialPush(t, addr), dialPush(t, addr, "SUBSCRIBE c"), dialPush(t, addr, "SUBSCRIBE c")
		data := strings.Repeat("x", 48<<10)
		for i := 0; s.Stats().SlowSubscribers == 0; i++ {
			if i == 2000 {
				t.Fatal("the slow subscriber is still connected")
			}
			pub.Send(command("PUBLISH", "c", data))
			pub.next()
			fast.Want(command("message", "c", data))
		}
		rest, _ := io.ReadAll(slow)
		if last := strings.ReplaceAll(string(rest), command("message", "c", data), ""); last != "" {
			t.Errorf("the slow subscriber's last bytes are %.80q", last)
		}
	})
}

func TestTrackingModes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{AllowFlush: true})
		other := dialPush(t, addr)
		c := dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON OPTIN", "GET a", "CLIENT CACHING YES", "GET b")
		other.do("MSET a 1 b 1", "+OK")
		c.do("PING", "invalidate b", "+PONG")
		other.do("FLUSHALL", "+OK")
		c.do("PING", "invalidate _", "+PONG")

		c = dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON", "EVAL redis.call('get','s') 0")
		other.do("SET s 1", "+OK")
		c.do("PING", "invalidate s", "+PONG")

		c = dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON BCAST PREFIX p NOLOOP", "SET p1 1")
		other.do("MSET p2 1 q 1", "+OK")
		c.do("PING", "invalidate p2", "+PONG")

		target := dialPush(t, addr)
		target.Send(command("CLIENT", "ID"))
		id := target.next()[1:]
		target.do("SUBSCRIBE __redis__:invalidate", "subscribe __redis__:invalidate :1")
		dialPush(t, addr, "CLIENT TRACKING ON REDIRECT "+id, "GET r", "SET r 1")
		target.do("", "message __redis__:invalidate r")
	})
}

// TestTrackingRace reads a key while another client writes it. An outdated value must be followed by an invalidation.
func TestTrackingRace(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, mode := range []string{"", "BCAST"} {
			_, addr := start(t, resp.Config{})
			writer, c := dialPush(t, addr), dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON "+mode)
			for i := range 50 {
				value := fmt.Sprint("v", i)
				c.Send(command("GET", "k"))
				writer.do("SET k "+value, "+OK")
				c.Send(command("PING"))
				cached := ""
				for got := c.next(); got != "+PONG"; got = c.next() {
					cached = got
				}
				if cached != value && cached != "invalidate k" {
					t.Fatalf("mode %q: the client keeps %q, but the value is %q", mode, cached, value)
				}
			}
		}
	})
}

// TestPubSubLikeRedis checks that the server gives the replies recorded from redis-server.
func TestPubSubLikeRedis(t *testing.T) {
	fronttest.Recorded(t, func(t *testing.T) {
		_, addr := startAt(t, resp.Config{AllowFlush: true}, "unix")
		fronttest.Compare(t, "testdata/pubsub.txt", "", fronttest.RealRedis(t, ""),
			fronttest.Redis(addr, "", false), fronttest.Redis(addr, "", true))
	})
}

// A hookedStore calls afterRead after each Read, before it returns the result.
type hookedStore struct {
	*store.Memory
	afterRead func()
}

func (s hookedStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	defer s.afterRead()
	return s.Memory.Read(ctx, names, how)
}

// TestTrackingEventBeforeReply delivers a key's event after the key has been read, but before the read's reply.
func TestTrackingEventBeforeReply(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		var armed atomic.Bool
		read, resume := make(chan struct{}), make(chan struct{})
		_, addr := start(t, resp.Config{Store: hookedStore{m, func() {
			if armed.CompareAndSwap(true, false) {
				close(read)
				<-resume
			}
		}}})
		c, writer := dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON"),
			dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON")
		armed.Store(true)
		c.Send(command("MGET", "k", "other"))
		<-read
		writer.do("SET k new", "+OK")
		writer.do("PING", "+PONG") // The reply to a tracking client's PING waits for the event.
		close(resume)
		c.do("PING", "_ _", "invalidate k", "+PONG")
	})
}
