package resp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// TestDeclaredLengths checks that an argument with an oversized declared length is rejected before its data arrives.
// The data must be discarded without being buffered, and the connection must stay usable.
func TestDeclaredLengths(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		chunk := bytes.Repeat([]byte("x"), 1<<16)
		p := fronttest.Dial(t, addr)
		if n := fronttest.Allocated(func() {
			p.Send("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$67108864\r\n")
			p.Want("-LIMIT string exceeds maximum allowed size (proto-max-bulk-len)\r\n")
			testutil.OK(t, p.Stream(chunk, 1024))
			p.Send("\r\nGET a\r\n")
			p.Want("$-1\r\n")
		}); n > 8<<20 {
			t.Errorf("discarding 64 MiB allocated %d bytes, want at most 8 MiB", n)
		}
	})
}

// TestMalformedInputClosesConnection checks that the server closes a connection that sends an unterminated command or
// another protocol, and allocates little memory for it.
func TestMalformedInputClosesConnection(t *testing.T) {
	for _, c := range []struct{ name, first, more, answer string }{
		{"line", "", "x", "-ERR Protocol error: too big inline request\r\n"},
		{"spaces", "", " ", "-ERR Protocol error: too big inline request\r\n"},
		{"number of arguments", "*", "1", "-ERR Protocol error: too big mbulk count string\r\n"},
		{"length", "*1\r\n$", "1", "-ERR Protocol error: too big bulk count string\r\n"},
		{"arguments", "*2147483647\r\n", "$1\r\nx\r\n", "-ERR Protocol error: invalid multibulk length\r\n"},
		{"nesting", "", "*1\r\n", "-ERR Protocol error: expected '$', got '*'\r\n"},
		{"binary memcached", "\x80\x00\x00\x01" + strings.Repeat("\x00", 20) + "a", "\x80", ""},
		{"TLS", "\x16\x03\x01\x02\x00\x01", "\x00", ""},
		{"HTTP", "POST / HTTP/1.1\r\nHost: localhost\r\n\r\n", "SET a b\r\n", ""},
		{"HTTP, the other way", "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n", "SET a b\r\n",
			"-ERR wrong number of arguments for 'get' command\r\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testutil.SerialBubble(t, func(t *testing.T) {
				s, addr := start(t, resp.Config{})
				p, other := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
				p.Send(c.first + c.more)
				chunk := bytes.Repeat([]byte(c.more), 1<<12)
				if n := fronttest.Allocated(func() {
					if err := p.Stream(chunk, math.MaxInt); errors.Is(err, os.ErrDeadlineExceeded) {
						t.Error("the connection is still open")
					}
				}); n > 4<<20 {
					t.Errorf("used too much memory: %d bytes", n)
				}
				if got := make([]byte, len(c.answer)+1); c.answer != "" {
					if n, _ := p.Read(got); string(got[:n]) != c.answer {
						t.Errorf("unexpected reply %q", got[:n])
					}
				} else if n, err := p.Read(got); n > 0 || err == nil {
					t.Errorf("unexpected reply %q", got[:n])
				}
				other.Send("EXISTS a\r\n")
				other.Want(":0\r\n")
				if n := s.Stats().Broken; n != 1 {
					t.Errorf("%d connections were closed as broken, want 1", n)
				}
			})
		})
	}
}

// TestTooManyArguments checks that a command with a million arguments is rejected, and that its arguments are skipped
// without being buffered.
func TestTooManyArguments(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	chunk := []byte(strings.Repeat("$1\r\nx\r\n", 1<<16))
	if n := fronttest.Allocated(func() {
		p.Send("*983041\r\n$4\r\nMGET\r\n" + string(chunk))
		p.Want("-LIMIT a command has up to 65536 arguments and 4 MiB here\r\n")
		for range 14 {
			_, err := p.Write(chunk)
			testutil.OK(t, err)
		}
		p.Send("PING\r\n")
		p.Want("+PONG\r\n")
	}); n > 4<<20 {
		t.Errorf("used too much memory: %d bytes", n)
	}
}

// TestLongCommand checks that a command is rejected if its arguments together exceed 4 MiB, although each is within the
// limit.
func TestLongCommand(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		p := fronttest.Dial(t, addr)
		value := strings.Repeat("x", 1<<20)
		p.Send(command("MSET", "a", value, "b", value, "c", value, "d", value, "e", "") + "EXISTS a b\r\n")
		p.Want("-LIMIT a command has up to 65536 arguments and 4 MiB here\r\n:0\r\n")
		p.Send(command("MSET", "a", value, "b", value, "c", value) + "EXISTS a b c\r\n")
		p.Want("+OK\r\n:3\r\n")
	})
}

// TestLargeTransaction checks that a transaction is discarded if its queued commands exceed the size limit, and that
// its memory is released.
func TestLargeTransaction(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	value := strings.Repeat("x", 1<<20)
	p := fronttest.Dial(t, addr)
	for range 2 {
		p.Send("MULTI\r\n")
		p.Want("+OK\r\n")
		for range 64 {
			p.Send(command("SET", "a", value))
			p.Want("+QUEUED\r\n")
		}
		p.Send("EXEC\r\nEXISTS a\r\n")
		p.Want("-LIMIT the transaction is too large\r\n:0\r\n")
	}
	p.Send("MULTI\r\n" + command("SET", "b", value) + "EXEC\r\n")
	p.Want("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n")
}

// TestLongTransaction checks that a transaction of 50,000 small commands succeeds.
func TestLongTransaction(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{Limits: resp.Limits{RequestTimeout: time.Minute}})
	const many = 50000
	p := fronttest.Dial(t, addr)
	var all strings.Builder
	for i := range many {
		all.WriteString(command("SETEX", strconv.Itoa(i), "300", "x"))
	}
	go p.Write([]byte("MULTI\r\n" + all.String() + "EXEC\r\n"))
	p.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", many) + "*50000\r\n" + strings.Repeat("+OK\r\n", many))
}

// TestLargeReplies checks that a short MGET whose reply would exceed the size limit is rejected instead of being
// buffered.
func TestLargeReplies(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	defer m.Close()
	for name, s := range map[string]store.Records{"memory": m, "waiting": fronttest.Waiting(m)} {
		t.Run(name, func(t *testing.T) {
			_, addr := start(t, resp.Config{Store: s})
			p := fronttest.Dial(t, addr)
			p.Send(command("SET", "a", strings.Repeat("x", 1<<20)))
			p.Want("+OK\r\n")
			much := "-LIMIT the answer would be too large: ask for fewer keys at a time\r\n"
			// Repeat often enough to exhaust the server's memory budget if rejected replies leaked memory.
			for range 8 {
				p.Send("MGET" + strings.Repeat(" a", 1000) + "\r\n")
				p.Want(much)
			}
			p.Send("MULTI\r\nMGET" + strings.Repeat(" a", 1000) + "\r\nEXISTS a\r\nEXEC\r\n")
			p.Want("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n" + much + ":1\r\n")
			// A 20 MiB reply is within the 32 MiB limit.
			p.Send("MULTI\r\nMGET" + strings.Repeat(" a", 20) + "\r\nEXEC\r\n")
			p.Want("+OK\r\n+QUEUED\r\n*1\r\n*20\r\n" +
				strings.Repeat("$1048576\r\n"+strings.Repeat("x", 1<<20)+"\r\n", 20))
		})
	}
}

// TestLargeRepliesWithLittleMemory checks that a server with a small output buffer limit rejects a reply that does not
// fit, and keeps the connection open.
func TestLargeRepliesWithLittleMemory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{Limits: resp.Limits{MaxUntaken: 8 << 20}})
		p := fronttest.Dial(t, addr)
		p.Send(command("SET", "a", strings.Repeat("x", 1<<20)))
		p.Want("+OK\r\n")
		p.Send("MGET" + strings.Repeat(" a", 20) + "\r\nPING\r\n")
		p.Want("-LIMIT the answer would be too large: ask for fewer keys at a time\r\n+PONG\r\n")
	})
}

// TestLargeRepliesReadLate checks that a client that pipelines many large reads, and is slow to read the replies,
// receives all of them even if the server's output buffer limit is small.
func TestLargeRepliesReadLate(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	defer m.Close()
	for _, as := range fronttest.Wrap(m) {
		s, addr := start(t, resp.Config{Store: as, Limits: resp.Limits{MaxUntaken: 8 << 20}})
		fronttest.Dial(t, addr)
		p := fronttest.Dial(t, addr)
		value := strings.Repeat("x", 950<<10)
		p.Send(command("SET", "a", value))
		p.Want("+OK\r\n")
		p.Send(strings.Repeat("MGET a a a\r\n", 10) + strings.Repeat("GET a\r\nSET b c\r\nGET b\r\n", 30))
		testutil.Eventually(t, "replies are buffered", func() bool { return s.Stats().Untaken > 4<<20 })
		value = fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
		for range 10 {
			p.Want("*3\r\n" + strings.Repeat(value, 3))
		}
		for range 30 {
			p.Want(value + "+OK\r\n$1\r\nc\r\n")
		}
	}
}

// A copyingStore imitates a remote store by returning a copy of each value, and counts the loads. It calls beforeLoad,
// if not nil, before each load.
type copyingStore struct {
	store.Records
	loads      atomic.Int64
	beforeLoad func(loads int64)
}

func (c *copyingStore) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	if n := c.loads.Add(1); c.beforeLoad != nil {
		c.beforeLoad(n)
	}
	r, err := c.Records.Load(ctx, key, value)
	r.Value = bytes.Clone(r.Value)
	return r, err
}

// TestLargeValuesInTransaction checks that a transaction does not retain the values that it has read, and stops reading
// once its reply is too large.
func TestLargeValuesInTransaction(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	defer m.Close()
	const many = 60
	c := &copyingStore{Records: m}
	_, addr := start(t, resp.Config{Store: c, Limits: resp.Limits{RequestTimeout: time.Minute}})
	p := fronttest.Dial(t, addr)
	p.Send(command("SET", "a", strings.Repeat("x", 1<<20)))
	p.Want("+OK\r\n")
	transaction := func(ask string) {
		p.Send("MULTI\r\n" + strings.Repeat(ask, many) + "EXEC\r\n")
		p.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", many) + "*60\r\n")
	}

	c.beforeLoad = func(loads int64) {
		if loads == many {
			var mem runtime.MemStats
			runtime.GC()
			if runtime.ReadMemStats(&mem); mem.HeapAlloc > 50<<20 {
				t.Errorf("used too much memory: %d bytes", mem.HeapAlloc)
			}
		}
	}
	transaction("STRLEN a\r\n")
	p.Want(strings.Repeat(":1048576\r\n", many))

	for _, ask := range []string{"GET a\r\n", "MGET a\r\n"} {
		c.loads.Store(0)
		transaction(ask)
		p.Send("PING\r\n")
		for line := p.Line(); line != "+PONG"; line = p.Line() {
			if n, found := strings.CutPrefix(line, "$"); found {
				size, _ := strconv.Atoi(n)
				p.Want(strings.Repeat("x", size) + "\r\n")
			}
		}
		if n := c.loads.Load(); n > 33 {
			t.Errorf("read %d values for %q, want at most 33", n, ask)
		}
	}
}

// TestStaticRepliesInTransaction checks that replies that need no store access, such as the reply to COMMAND, count
// towards a transaction's memory limit.
func TestStaticRepliesInTransaction(t *testing.T) {
	testutil.Large(t)
	const many = 8000
	m := store.NewMemory(0)
	defer m.Close()
	c := &copyingStore{Records: m, beforeLoad: func(int64) {
		var mem runtime.MemStats
		runtime.GC()
		runtime.GC() // Run the garbage collector a second time, to empty the sync.Pool caches.
		if runtime.ReadMemStats(&mem); mem.HeapAlloc > 90<<20 {
			t.Errorf("used too much memory: %d bytes", mem.HeapAlloc)
		}
	}}
	_, addr := start(t, resp.Config{Store: c, Limits: resp.Limits{RequestTimeout: time.Minute}})
	p := fronttest.Dial(t, addr)
	go p.Write([]byte("MULTI\r\nEXISTS a\r\n" + strings.Repeat("COMMAND\r\n", many) + "EXEC\r\n"))
	p.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", many+1) + "*8001\r\n:0\r\n")
}

// TestLostValuesInTransaction checks that GETDEL, GETSET and SET ... GET in a transaction leave a key unchanged if its
// old value does not fit in the reply.
func TestLostValuesInTransaction(t *testing.T) {
	testutil.Large(t)
	for _, ask := range []string{"GETDEL %d\r\n", "GETSET %d \"\"\r\n", "SET %d \"\" GET\r\n"} {
		_, addr := start(t, resp.Config{Limits: resp.Limits{RequestTimeout: time.Minute}})
		p := fronttest.Dial(t, addr)
		const many = 40
		value := strings.Repeat("x", 1<<20)
		var all string
		for k := range many {
			p.Send(command("SET", strconv.Itoa(k), value))
			p.Want("+OK\r\n")
			all += fmt.Sprintf(ask, k)
		}
		p.Send("MULTI\r\n" + all + "EXEC\r\n")
		p.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", many) + "*40\r\n")
		told := make([]bool, many)
		for k := range told {
			if told[k] = p.Line() == "$1048576"; told[k] {
				p.Want(value + "\r\n")
			}
		}
		if n := len(slices.DeleteFunc(slices.Clone(told), func(told bool) bool { return !told })); n < 30 || n == many {
			t.Errorf("%q: got %d values in the reply, want 30 to 39", ask, n)
		}
		for k, told := range told {
			p.Send(fmt.Sprintf("STRLEN %d\r\n", k))
			if there := p.Line() == ":1048576"; there == told {
				t.Errorf("%q: value %d: returned=%v, still stored=%v; want exactly one", ask, k, told, there)
			}
		}
	}
}

// TestExtremeExponents checks that INCRBYFLOAT cheaply rejects short numbers with huge exponents, such as 1e600000000.
func TestExtremeExponents(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		p := fronttest.Dial(t, addr)
		for _, number := range []string{"1e-600000000", "1p-2000000000", "1e-5000", "1e600000000"} {
			if n := fronttest.Allocated(func() {
				p.Send("DEL new\r\nINCRBYFLOAT new " + number + "\r\nSET old 1\r\nINCRBYFLOAT old " + number + "\r\n")
				p.Want(":0\r\n-ERR value is not a valid float\r\n+OK\r\n-ERR value is not a valid float\r\n")
			}); n > 1<<20 {
				t.Errorf("%s took %d bytes of memory", number, n)
			}
		}
	})
}

// TestIdle checks that 10,000 idle connections do not hinder an active connection.
func TestIdle(t *testing.T) {
	testutil.Large(t)
	fronttest.Idle(t, func(maxConns int) (string, func() uint64) {
		s, addr := start(t, resp.Config{Limits: resp.Limits{MaxConns: maxConns}})
		return addr, func() uint64 { return s.Stats().Refused }
	}, func(c fronttest.Client) {
		c.Send(command("SET", "a", "A") + command("GET", "a"))
		c.Want("+OK\r\n$1\r\nA\r\n")
	})
}

// TestSlowPatterns checks that SSCAN gives up on a long pattern that nearly matches a long member. Matching it to the
// end would use a CPU for hours.
func TestSlowPatterns(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	p.Send(command("SADD", "s", strings.Repeat("a", 2<<20)))
	p.Want(":1\r\n")
	for _, pattern := range []string{"*" + strings.Repeat("a", 1<<20) + "b", "*[" + strings.Repeat("b", 1<<20)} {
		p.Send(command("SSCAN", "s", "0", "MATCH", pattern))
		p.Want("-LIMIT it takes too long to look for this pattern\r\n")
	}
	p.Send("SSCAN s 0 MATCH *aaaaaaaaaaaaaaaa[^a]*\r\n")
	p.Want("*2\r\n$1\r\n0\r\n*0\r\n")
}
