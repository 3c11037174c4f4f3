package resp_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A slowFeed is a store for tests in a bubble. Its reads, commits and events each take a millisecond.
type slowFeed struct {
	store.Wide
	feed                          store.Feed
	older                         atomic.Bool // whether the store rejects requests for events
	reads, values, turns, commits atomic.Int64
	polls                         atomic.Int64 // the number of requests for events
}

func newSlowFeed(t *testing.T) *slowFeed {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	return &slowFeed{Wide: m, feed: m}
}

func (s *slowFeed) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if s.reads.Add(1); how&store.Values != 0 {
		s.values.Add(1)
	}
	if how&store.ToChange != 0 {
		s.turns.Add(1)
	}
	defer time.Sleep(time.Millisecond)
	return s.Wide.Read(ctx, names, how)
}

func (s *slowFeed) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	s.commits.Add(1)
	time.Sleep(time.Millisecond)
	return s.Wide.Commit(ctx, parts)
}

func (s *slowFeed) Events(ctx context.Context, after wire.Position, of []wire.Filter) ([]wire.Event, wire.Position,
	error) {
	if s.polls.Add(1); s.older.Load() {
		return nil, wire.Position{}, wire.UnknownRequest
	}
	defer time.Sleep(time.Millisecond)
	return s.feed.Events(ctx, after, of)
}

// A blockingClient is a client of a server in a bubble.
type blockingClient struct {
	t *testing.T
	*workload.Conn
}

// clientsOf starts a server on s, and returns a function that connects a new client to it.
func clientsOf(t *testing.T, s store.Records) func() blockingClient {
	dial := serveInBubble(t, s)
	return func() blockingClient { return blockingClient{t, workload.NewConn(dial().Conn, time.Minute)} }
}

// send sends commands, which are separated by semicolons, as one pipeline.
func (c blockingClient) send(commands string) {
	var all [][]string
	for command := range strings.SplitSeq(commands, ";") {
		all = append(all, strings.Fields(command))
	}
	testutil.OK(c.t, c.Send(all...))
}

// block sends a command, and lets enough time pass on the fake clock for the command to block.
func (c blockingClient) block(command string) blockingClient {
	c.send(command)
	synctest.Sleep(20 * time.Millisecond)
	return c
}

// do executes commands, which must succeed.
func (c blockingClient) do(commands string) {
	c.t.Helper()
	c.send(commands)
	for range strings.Count(commands, ";") + 1 {
		_, err := c.Receive()
		testutil.OK(c.t, err)
	}
}

// want checks the next reply. For an error reply, want is the error's code.
func (c blockingClient) want(want string) {
	c.t.Helper()
	got, err := c.Receive()
	if err != nil {
		got, _, _ = strings.Cut(err.Error(), " ")
	}
	if got != want {
		c.t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

// TestNoWakeUpIsLost blocks clients one after another, changes their keys through another server, and checks each
// client's reply. It does so on a store with events and on a store without.
func TestNoWakeUpIsLost(t *testing.T) {
	const group, read = "XGROUP CREATE s g $ MKSTREAM", "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >"
	const first, second = "[[s [[1-0 [f v]]]]]", "[[s [[2-0 [f v]]]]]"
	for _, c := range []struct {
		name, setup, change string
		waiters             []string // each a command, "=", and its reply
	}{
		{"many items", "", "RPUSH l a b c d",
			[]string{"BLPOP l 0=[l a]", "BLMPOP 0 1 l LEFT COUNT 2=[l [b c]]", "BLPOP l 0=[l d]", "BLPOP l 1=nil"}},
		{"first has timed out", "", "RPUSH l a", []string{"BLPOP l 0.03=nil", "BLPOP l 0=[l a]"}},
		{"first fails", "SET text v", "RPUSH l a", []string{"BRPOPLPUSH l text 0=WRONGTYPE", "BLPOP l 0=[l a]"}},
		{"second fails", "SET text v", "RPUSH l a b",
			[]string{"BLPOP l 0=[l a]", "BRPOPLPUSH l text 0=WRONGTYPE", "BLPOP l 0=[l b]"}},
		{"another type", "", "ZADD k 1 a", []string{"BLPOP k 1=nil", "BZPOPMIN k 0=[k a 1]"}},
		{"several keys", "", "MULTI;RPUSH l a;RPUSH m b c;EXEC",
			[]string{"BLPOP l m 0=[l a]", "BLPOP l m m 0=[m b]", "BLPOP m 0=[m c]"}},
		{"moves", "", "RPUSH l a", []string{"BLPOP n 0=[n a]", "BRPOPLPUSH m n 0=a", "BRPOPLPUSH l m 0=a"}},
		{"rotation", "", "RPUSH l a", []string{"BRPOPLPUSH l l 0=a", "BLPOP l 0=[l a]"}},
		{"rename", "RPUSH m a", "RENAME m l", []string{"BLPOP l 0=[l a]"}},
		{"other database", "SELECT 1;RPUSH l a", "MOVE l 0", []string{"BLPOP l 0=[l a]"}},
		{"readers", "", "XADD s 1 f v", []string{"XREAD BLOCK 1000 STREAMS s 5=nil",
			"XREAD BLOCK 0 STREAMS s $=" + first, "XREAD BLOCK 0 STREAMS s 0=" + first}},
		{"group", group, "XADD s 1 f v;XADD s 2 f v", []string{read + "=" + first, read + "=" + second}},
		{"flush", group, "FLUSHDB", []string{read + "=UNBLOCKED", read + "=UNBLOCKED"}},
		{"stream renamed", group, "RENAME s x", []string{read + "=UNBLOCKED"}},
		{"expiry", group + ";PEXPIRE s 1000", "PING", []string{read + "=UNBLOCKED"}},
	} {
		for _, older := range []bool{false, true} {
			testutil.RunBubble(t, fmt.Sprint(c.name, ", older ", older), func(t *testing.T) {
				s := newSlowFeed(t)
				s.older.Store(older)
				dial, other := clientsOf(t, s), clientsOf(t, s)()
				if c.setup != "" {
					other.do(c.setup)
				}
				var checks []func()
				for _, waiter := range c.waiters {
					command, reply, _ := strings.Cut(waiter, "=")
					client := dial().block(command)
					checks = append(checks, func() { client.want(reply) })
				}
				other.do(c.change)
				for _, check := range checks {
					check()
				}
			})
		}
	}
}

// TestNewcomerWaitsItsTurn checks that a blocking command does not take an element from a client that has waited
// longer, but does not time out on a key that has enough elements for both.
func TestNewcomerWaitsItsTurn(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSlowFeed(t)
		s.older.Store(true) // Polling wakes the first client long after the push.
		dial := clientsOf(t, s)
		first, second := dial().block("BLPOP l 0"), dial()
		second.send("RPUSH l a;BLPOP l 0.001;RPUSH l b;BRPOP l 0.001;RPUSH l c;BLPOP l 0")
		for _, reply := range []string{"1", "nil", "2", "[l b]", "2", "[l c]"} {
			second.want(reply)
		}
		first.want("[l a]")
	})
}

func TestWaitersShareACommit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSlowFeed(t)
		dial, push := clientsOf(t, s), "RPUSH l"
		var clients []blockingClient
		for i := range 50 {
			clients, push = append(clients, dial().block("BLPOP l 0")), fmt.Sprint(push, " ", i)
		}
		dial().do(push + " spare")
		for i, c := range clients {
			c.want(fmt.Sprintf("[l %d]", i))
		}
		if n := s.commits.Load(); n != 2 {
			t.Errorf("%d commits, want one for the push and one for all pops", n)
		}
	})
}

// TestIdleWaitersReadNothing checks that blocked clients read no values from a store without events, and nothing at all
// once the store has been upgraded.
func TestIdleWaitersReadNothing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSlowFeed(t)
		s.older.Store(true)
		dial := clientsOf(t, s)
		dial().do("XADD s 1 f v")
		dial().block("XREAD BLOCK 0 STREAMS s $")
		waiter := dial().block("BLPOP l 0")
		for _, counter := range []*atomic.Int64{&s.values, &s.reads} {
			synctest.Sleep(2 * time.Second)
			before := counter.Load()
			if synctest.Sleep(30 * time.Second); counter.Load() != before {
				t.Errorf("%d reads by idle clients; older store: %v", counter.Load()-before, s.older.Load())
			}
			s.older.Store(false)
		}
		dial().do("RPUSH l a")
		waiter.want("[l a]")
	})
}

// TestBusyWorkerNeedsFewEvents checks that a server whose workers always find a job does not follow every change of
// their queue, and still notices a job at once when a worker waits.
func TestBusyWorkerNeedsFewEvents(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const jobs = 200
		s := newSlowFeed(t)
		dial := clientsOf(t, s)
		worker := dial()
		for range jobs {
			worker.do("RPUSH l a")
			worker.do("BLPOP l 0")
		}
		if n := s.polls.Load(); n > jobs/10 {
			t.Errorf("%d requests for events during %d jobs", n, jobs)
		}
		worker.block("BLPOP l 0.05")
		dial().do("RPUSH l b")
		worker.want("[l b]")
	})
}

// TestLosersTakeNoTurns checks that the servers that lose the race for an element do not lease the key, which would
// delay the next push.
func TestLosersTakeNoTurns(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := newSlowFeed(t)
		for range 3 {
			dial := clientsOf(t, s)
			for range 5 {
				dial().block("BLPOP l 0")
			}
		}
		producer := clientsOf(t, s)()
		for range 10 {
			producer.block("RPUSH l a").want("1")
		}
		if n := s.turns.Load(); n > 0 {
			t.Errorf("%d reads asked for a turn", n)
		}
	})
}

// TestBlockedConsumersUnderLoad checks that each element is delivered once, while consumers with different keys and
// timeouts come and go on two servers. Every list has a consumer without a timeout, so a lost wake-up stalls the test.
func TestBlockedConsumersUnderLoad(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const items = 300
		s, rng := newSlowFeed(t), rand.New(rand.NewPCG(1, 1))
		dials := []func() blockingClient{clientsOf(t, s), clientsOf(t, s)}
		delivered := make(chan string, 2*items)
		var consumers sync.WaitGroup
		defer consumers.Wait()
		for i, command := range strings.Split(strings.Repeat("BLPOP a 0;BLPOP b a 0;BRPOP a b 0.003;", 4), ";")[:12] {
			c := dials[i%2]()
			defer c.Close()
			consumers.Go(func() {
				for range 200 {
					if got, err := c.Do(strings.Fields(command)...); err != nil {
						return
					} else if got != "nil" {
						delivered <- got[len("[a "):]
					}
				}
			})
		}
		producer := dials[0]()
		for i := 0; i < items; i += 3 {
			producer.do(fmt.Sprintf("RPUSH %c %d %d %d", 'a'+rng.IntN(2), i, i+1, i+2))
			synctest.Sleep(time.Duration(rng.Int64N(int64(4 * time.Millisecond))))
		}
		synctest.Sleep(time.Second)
		n, distinct := len(delivered), map[string]bool{}
		for range n {
			distinct[<-delivered] = true
		}
		if n != items || len(distinct) != items {
			t.Errorf("%d elements were delivered, %d of them distinct; want %d", n, len(distinct), items)
		}
	})
}

// TestBlockedMemoryIsLimited checks that large blocked commands are charged to the memory budget, leave part of it to
// other commands, and return their memory.
func TestBlockedMemoryIsLimited(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		srv, err := resp.New(resp.Config{Store: newSlowFeed(t), Limits: resp.Limits{MaxUntaken: 1 << 20}})
		testutil.OK(t, err)
		host := fronttest.Host(t, srv)
		dial := func() blockingClient { return blockingClient{t, workload.NewConn(host().Conn, time.Minute)} }
		large := "BLPOP " + strings.Repeat("k ", 5000) + "1"
		for range 2 {
			first := dial().block(large)
			dial().block(large).want("OVERLOADED")
			dial().block("SET text " + strings.Repeat("x", 1<<20)).want("OK")
			first.want("nil")
		}
		dial().block("BLPOP " + strings.Repeat("k ", 20_000) + "1").want("LIMIT")
	})
}
