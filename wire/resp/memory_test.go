package resp_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// withBudget runs test once for each kind of store, against a server with an 8 MiB memory budget. It then checks that
// all memory has been returned to the budget.
func withBudget(t *testing.T, limits resp.Limits, test func(t *testing.T, b *budget.Budget, addr string)) {
	fronttest.EachKind(t, func(t *testing.T, records store.Records) {
		limits.RequestTimeout = testutil.Timeout
		s, err := resp.New(resp.Config{Store: records, AllowFlush: true, Limits: limits})
		testutil.OK(t, err)
		b := budget.New(8 << 20)
		serve.Of(s).SetBudget(b)
		l := testutil.Listen(t, "unix")
		testutil.Serve(t, l, s)
		test(t, b, l.Addr().String())
		testutil.Eventually(t, "all memory is returned", func() bool { return b.Used() == 0 })
	})
}

// exhaust takes all the memory in pool p, and returns a function that releases it.
func exhaust(t *testing.T, p *budget.Pool) (release func()) {
	testutil.OK(t, p.Take(t.Context(), p.Limit()))
	return func() { p.Give(p.Limit()) }
}

// TestLargeCommandsWaitForMemory checks that a large command waits for memory and then takes effect exactly once, while
// small commands continue to be served.
func TestLargeCommandsWaitForMemory(t *testing.T) {
	value := strings.Repeat("x", 200_000)
	bulk := "$200000\r\n" + value + "\r\n"
	withBudget(t, resp.Limits{}, func(t *testing.T, b *budget.Budget, addr string) {
		large, small := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
		for _, c := range []struct {
			pool       *budget.Pool
			send, want string
		}{
			{b.Requests, command("SET", "v", value), "+OK\r\n"},
			{b.Work, "GET v\r\n", bulk},
			{b.Work, "MGET v\r\n", "*1\r\n" + bulk},
			{b.Work, command("ECHO", value), bulk},
			{b.Work, "BITFIELD_RO v GET u8 0\r\n", "*1\r\n:120\r\n"},
			{b.Work, "INCR a\r\nSETBIT w 2000000 1\r\nINCR a\r\n", ":1\r\n:0\r\n:2\r\n"},
			{b.Work, "MULTI\r\nINCR b\r\nAPPEND v y\r\nEXEC\r\n",
				"+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:200001\r\n"},
			{b.Work, command("EVAL", "local n = redis.call('INCR', 'c') redis.pcall('STRLEN', 'v') return n", "0"),
				":1\r\n"},
			{b.Work, command("EVAL", "return #string.rep('x', 1e6)", "0"), ":1000000\r\n"},
		} {
			release := exhaust(t, c.pool)
			large.Send(c.send)
			testutil.Eventually(t, "the command waits", func() bool { return c.pool.Waiting() == 1 })
			small.Send("SET s 1\r\nINCR s\r\nMULTI\r\nGET s\r\nEXEC\r\n" + command("EVAL", "return 1", "0"))
			small.Want("+OK\r\n:2\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n2\r\n:1\r\n")
			release()
			large.Want(c.want)
		}
	})
}

// TestMemoryIsTakenBeforeReading checks that a value known to be large is not read from the store until memory is
// available for it.
func TestMemoryIsTakenBeforeReading(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		records := &copyingStore{Records: m}
		s, err := resp.New(resp.Config{Store: records, Limits: resp.Limits{RequestTimeout: testutil.Timeout}})
		testutil.OK(t, err)
		b := budget.New(8 << 20)
		serve.Of(s).SetBudget(b)
		l := testutil.Listen(t, "unix")
		testutil.Serve(t, l, s)
		c := fronttest.Dial(t, l.Addr().String())
		c.Send(command("SET", "a", strings.Repeat("x", 200_000)))
		c.Want("+OK\r\n")
		for _, test := range [][2]string{
			{"STRLEN a", ":200000\r\n"}, {"BITFIELD_RO a GET u8 0", "*1\r\n:120\r\n"}, {"APPEND a x", ":200001\r\n"},
		} {
			release, loads := exhaust(t, b.Work), records.loads.Load()
			c.Send(test[0] + "\r\n")
			testutil.Eventually(t, "the command waits", func() bool { return b.Work.Waiting() == 1 })
			if records.loads.Load() != loads {
				t.Errorf("%s read the value before memory was available", test[0])
			}
			release()
			c.Want(test[1])
		}
	})
}

// TestCommandsBeyondTheBudget checks that a command that needs more memory than the whole budget is rejected and
// changes nothing.
func TestCommandsBeyondTheBudget(t *testing.T) {
	const (
		needsMore = "-LIMIT this command needs more memory than the server's -memory-limit allows\r\n"
		tooLarge  = "-LIMIT a transaction can change up to 4 MiB, or 32 MiB with only SET and MSET\r\n"
	)
	withBudget(t, resp.Limits{}, func(t *testing.T, _ *budget.Budget, addr string) {
		c := fronttest.Dial(t, addr)
		c.Send(command("SET", "1", strings.Repeat("x", 100_000)) + "RPUSH ids" + strings.Repeat(" 1", 1000) + "\r\n" +
			"SETRANGE text 4000 x\r\n")
		c.Want("+OK\r\n:1000\r\n:4001\r\n")
		for _, test := range [][2]string{
			{"SORT ids BY nosort GET *\r\n", "-LIMIT the answer would be too large: ask for fewer keys at a time\r\n"},
			{"SORT ids GET * STORE k1\r\n", "-LIMIT string exceeds maximum allowed size (proto-max-bulk-len)\r\n"},
			{"LCS text text\r\n", needsMore},
			{command("EVAL", "for i = 1, 100 do redis.pcall('SETBIT', 'k' .. i, 800000, 1) end", "0"), tooLarge},
		} {
			if n := fronttest.Allocated(func() {
				c.Send(test[0] + "EXISTS k1\r\n")
				c.Want(test[1] + ":0\r\n")
			}); n > 50<<20 {
				t.Errorf("%q allocated %d bytes", test[0], n)
			}
		}
	})
}

// TestReplacedValuesAreNotCharged checks that when a script overwrites a large value many times, the old values do not
// count against the memory budget.
func TestReplacedValuesAreNotCharged(t *testing.T) {
	withBudget(t, resp.Limits{}, func(t *testing.T, _ *budget.Budget, addr string) {
		c := fronttest.Dial(t, addr)
		c.Send(command("RPUSH", "from", strings.Repeat("x", 100_000)) + command("EVAL",
			"for i = 1, 100 do redis.call('LPUSH', 'from', i) redis.call('LMOVE', 'from', i, 'LEFT', 'LEFT') end", "0"))
		c.Want(":1\r\n$-1\r\n")
	})
}

// TestQueueWithoutMemory checks that a transaction is discarded if there is no memory to queue one of its commands.
func TestQueueWithoutMemory(t *testing.T) {
	withBudget(t, resp.Limits{}, func(t *testing.T, b *budget.Budget, addr string) {
		defer exhaust(t, b.Requests)()
		c := fronttest.Dial(t, addr)
		c.Send("MULTI\r\nSET a 1\r\n" + command("SET", "b", strings.Repeat("x", 100_000)) +
			"SET c 1\r\nEXEC\r\nDBSIZE\r\n")
		c.Want("+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n" +
			"-OVERLOADED too many large commands are under way: try again, or with fewer keys at a time\r\n:0\r\n")
	})
}

// TestBudgetExtendsConnectionLimits checks that a connection stays open when a request or reply exceeds the connection
// buffer limits, Limits.MaxHeld and Limits.MaxUntaken. The excess must be taken from the server's memory budget.
func TestBudgetExtendsConnectionLimits(t *testing.T) {
	value := strings.Repeat("x", 400_000)
	limits := resp.Limits{MaxHeld: 100_000, MaxUntaken: 100_000}
	withBudget(t, limits, func(t *testing.T, b *budget.Budget, addr string) {
		c := fronttest.Dial(t, addr)
		c.Send(command("SET", "a", value) + "GETSET a b\r\n")
		c.Want("+OK\r\n$400000\r\n" + value + "\r\n")
		gone := fronttest.Dial(t, addr)
		gone.Send(command("ECHO", value))
		gone.Close()
	})
}

// TestRefusalWithoutMemory checks that a command that times out waiting for any of the memory pools is rejected, and
// that the connection stays usable.
func TestRefusalWithoutMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		s, err := resp.New(resp.Config{Store: m, Limits: resp.Limits{MaxHeld: 100_000,
			RequestTimeout: time.Millisecond}})
		testutil.OK(t, err)
		b := budget.New(64 << 20)
		serve.Of(s).SetBudget(b)
		l := testutil.Listen(t, "unix")
		testutil.Serve(t, l, s)
		c := fronttest.Dial(t, l.Addr().String())
		value := strings.Repeat("x", 400_000)
		for pool, send := range map[*budget.Pool]string{
			b.Input: command("MSET", "a", "1", "b", value, "c", "2"), b.Requests: command("SET", "a", value),
			b.Work: command("ECHO", value),
		} {
			testutil.Eventually(t, "all memory is returned", func() bool { return b.Used() == 0 })
			release := exhaust(t, pool)
			c.Send(send + "PING\r\n")
			c.Want("-OVERLOADED too many large commands are under way: try again, or with fewer keys at a time\r\n" +
				"+PONG\r\n")
			release()
		}
		if m.Len() != 0 {
			t.Errorf("got %d stored records, want 0", m.Len())
		}
	})
}

// TestWatchedKeysAreChargedOnce checks that only distinct keys can use up the memory for watched keys.
func TestWatchedKeysAreChargedOnce(t *testing.T) {
	withBudget(t, resp.Limits{}, func(t *testing.T, b *budget.Budget, addr string) {
		c := fronttest.Dial(t, addr)
		defer c.Close()
		defer exhaust(t, b.Requests)() // The connection is left with its allowance.
		// watch sends WATCH for keys that take more than half of the allowance.
		watch := func(group string) (lastReply string) {
			for i := range 8 {
				keys := []string{"WATCH"}
				for k := range 10 {
					keys = append(keys, fmt.Sprintf("%s%0240d", group, 10*i+k))
				}
				c.Send(command(keys...))
				lastReply = c.Line()
			}
			return lastReply
		}
		for range 5 {
			if got := watch("a"); got != "+OK" {
				t.Fatalf("watching the same keys again: got %q", got)
			}
		}
		if got := watch("b"); !strings.HasPrefix(got, "-OVERLOADED") {
			t.Errorf("watching further keys: got %q", got)
		}
		c.Send("UNWATCH\r\n")
		c.Want("+OK\r\n")
		if got := watch("b"); got != "+OK" {
			t.Errorf("after UNWATCH: got %q", got)
		}
	})
}
