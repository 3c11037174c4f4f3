package resp_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// A value that is declared larger than any may be is refused before it comes, and takes no memory when it does. The
// connection stays usable.
func TestDeclaredLengths(t *testing.T) {
	_, addr := start(t, resp.Config{})
	chunk := bytes.Repeat([]byte("x"), 1<<20)
	p := fronttest.Dial(t, addr)
	if n := fronttest.Allocated(func() {
		p.Send("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$67108864\r\n")
		p.Want("-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n")
		for range 64 {
			_, err := p.Write(chunk)
			testutil.OK(t, err)
		}
		p.Send("\r\nGET a\r\n")
		p.Want("$-1\r\n")
	}); n > 8<<20 {
		t.Errorf("64 MiB that nobody wants took %d bytes of memory", n)
	}
}

// What has no end, or is no RESP, ends the connection, and takes little memory before.
func TestMalformedInputClosesConnection(t *testing.T) {
	s, addr := start(t, resp.Config{})
	other := fronttest.Dial(t, addr)
	broken := uint64(0)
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
			broken++
			p := fronttest.Dial(t, addr)
			p.Send(c.first + c.more)
			chunk := bytes.Repeat([]byte(c.more), 1<<12)
			if n := fronttest.Allocated(func() {
				var err error
				for err == nil {
					_, err = p.Write(chunk)
				}
				if errors.Is(err, os.ErrDeadlineExceeded) {
					t.Error("the connection is still open")
				}
			}); n > 4<<20 {
				t.Errorf("%d bytes of memory", n)
			}
			if got := make([]byte, len(c.answer)+1); c.answer != "" {
				if n, _ := p.Read(got); string(got[:n]) != c.answer {
					t.Errorf("answered %q", got[:n])
				}
			} else if n, err := p.Read(got); n > 0 || err == nil {
				t.Errorf("answered %q", got[:n])
			}
			other.Send("EXISTS a\r\n")
			other.Want(":0\r\n")
		})
	}
	if n := s.Stats().Broken; n != broken {
		t.Errorf("%d of %d connections were closed as broken", n, broken)
	}
}

// A million arguments that are refused are skipped, and take no memory.
func TestTooManyArguments(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	chunk := []byte(strings.Repeat("$1\r\nx\r\n", 1<<16))
	if n := fronttest.Allocated(func() {
		p.Send("*1048576\r\n")
		p.Want("-ERR a command has up to 65536 arguments and 4 MiB here\r\n")
		for range 16 {
			_, err := p.Write(chunk)
			testutil.OK(t, err)
		}
		p.Send("PING\r\n")
		p.Want("+PONG\r\n")
	}); n > 4<<20 {
		t.Errorf("%d bytes of memory", n)
	}
}

// Values that are too large together are refused as well.
func TestLongCommand(t *testing.T) {
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	value := strings.Repeat("x", 1<<20)
	p.Send(command("MSET", "a", value, "b", value, "c", value, "d", value, "e", "") + "EXISTS a b\r\n")
	p.Want("-ERR a command has up to 65536 arguments and 4 MiB here\r\n:0\r\n")
	p.Send(command("MSET", "a", value, "b", value, "c", value) + "EXISTS a b c\r\n")
	p.Want("+OK\r\n:3\r\n")
}

// What a client queues is bounded. The transaction then does not take place, and the memory is free again.
func TestLargeTransaction(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	value := strings.Repeat("x", 1<<20)
	p := fronttest.Dial(t, addr)
	for range 2 {
		p.Send("MULTI\r\n")
		p.Want("+OK\r\n")
		for range 31 {
			p.Send(command("SET", "a", value))
			p.Want("+QUEUED\r\n")
		}
		p.Send(command("SET", "a", value))
		p.Want("-ERR the transaction is too large\r\n")
		p.Send("EXEC\r\nEXISTS a\r\n")
		p.Want("-EXECABORT Transaction discarded because of previous errors.\r\n:0\r\n")
	}
	p.Send("MULTI\r\n" + command("SET", "b", value) + "EXEC\r\n")
	p.Want("+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n")
}

// Clients make transactions of thousands of small commands.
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

// A short command can ask for any number of large values. What is too much is refused, not gathered.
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
			much := "-ERR the answer would be too large: ask for fewer keys at a time\r\n"
			for range 8 { // more than all connections may gather, if what was given up counted on
				p.Send("MGET" + strings.Repeat(" a", 1000) + "\r\n")
				p.Want(much)
			}
			p.Send("MULTI\r\nMGET" + strings.Repeat(" a", 1000) + "\r\nEXISTS a\r\nEXEC\r\n")
			p.Want("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n" + much + ":1\r\n")
			p.Send("MULTI\r\nMGET" + strings.Repeat(" a", 20) + "\r\nEXEC\r\n") // half of what is too much
			p.Want("+OK\r\n+QUEUED\r\n*1\r\n*20\r\n" +
				strings.Repeat("$1048576\r\n"+strings.Repeat("x", 1<<20)+"\r\n", 20))
		})
	}
}

// A server that has little memory refuses what is too much for it, and the connection goes on.
func TestLargeRepliesWithLittleMemory(t *testing.T) {
	_, addr := start(t, resp.Config{Limits: resp.Limits{MaxUntaken: 8 << 20}})
	p := fronttest.Dial(t, addr)
	p.Send(command("SET", "a", strings.Repeat("x", 1<<20)))
	p.Want("+OK\r\n")
	p.Send("MGET" + strings.Repeat(" a", 20) + "\r\nPING\r\n")
	p.Want("-ERR the answer would be too large: ask for fewer keys at a time\r\n+PONG\r\n")
}

// Clients may ask for many large values at once, and read late: they get them all, with little memory too.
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
		testutil.Eventually(t, "answers wait", func() bool { return s.Stats().Untaken > 4<<20 })
		value = fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
		for range 10 {
			p.Want("*3\r\n" + strings.Repeat(value, 3))
		}
		for range 30 {
			p.Want(value + "+OK\r\n$1\r\nc\r\n")
		}
	}
}

// copying is a store that does not answer from memory, and counts what it reads. With look, it calls that before it
// reads.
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

// A transaction keeps none of the values that it has read, and reads no more when its answer is too large.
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
				t.Errorf("%d bytes of memory", mem.HeapAlloc)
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
			t.Errorf("%d values were read for %q", n, ask)
		}
	}
}

// The answers that need no store, as to COMMAND, count for the size of a transaction.
func TestStaticRepliesInTransaction(t *testing.T) {
	testutil.Large(t)
	const many = 8000
	m := store.NewMemory(0)
	defer m.Close()
	c := &copyingStore{Records: m, beforeLoad: func(int64) {
		var mem runtime.MemStats
		runtime.GC()
		runtime.GC() // the first leaves what pools have
		if runtime.ReadMemStats(&mem); mem.HeapAlloc > 90<<20 {
			t.Errorf("%d bytes of memory", mem.HeapAlloc)
		}
	}}
	_, addr := start(t, resp.Config{Store: c, Limits: resp.Limits{RequestTimeout: time.Minute}})
	p := fronttest.Dial(t, addr)
	go p.Write([]byte("MULTI\r\nEXISTS a\r\n" + strings.Repeat("COMMAND\r\n", many) + "EXEC\r\n"))
	p.Want("+OK\r\n" + strings.Repeat("+QUEUED\r\n", many+1) + "*8001\r\n:0\r\n")
}

// A transaction deletes and replaces no value that its answer has no room for.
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
			t.Errorf("%q: %d values were told", ask, n)
		}
		for k, told := range told {
			p.Send(fmt.Sprintf("STRLEN %d\r\n", k))
			if there := p.Line() == ":1048576"; there == told {
				t.Errorf("%q: value %d was told: %v, and is there: %v", ask, k, told, there)
			}
		}
	}
}

// A short number with a far exponent takes neither memory nor time.
func TestExtremeExponents(t *testing.T) {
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
}

// Ten thousand idle connections are no burden to one that works.
func TestIdle(t *testing.T) {
	fronttest.Idle(t, func(maxConns int) (string, func() uint64) {
		s, addr := start(t, resp.Config{Limits: resp.Limits{MaxConns: maxConns}})
		return addr, func() uint64 { return s.Stats().Refused }
	}, func(c fronttest.Client) {
		c.Send(command("SET", "a", "A") + command("GET", "a"))
		c.Want("+OK\r\n$1\r\nA\r\n")
	})
}

// A long pattern that nearly matches a long member would keep a processor busy for hours.
func TestSlowPatterns(t *testing.T) {
	testutil.Large(t)
	_, addr := start(t, resp.Config{})
	p := fronttest.Dial(t, addr)
	p.Send(command("SADD", "s", strings.Repeat("a", 2<<20)))
	p.Want(":1\r\n")
	for _, pattern := range []string{"*" + strings.Repeat("a", 1<<20) + "b", "*[" + strings.Repeat("b", 1<<20)} {
		p.Send(command("SSCAN", "s", "0", "MATCH", pattern))
		p.Want("-ERR it takes too long to look for this pattern\r\n")
	}
	p.Send("SSCAN s 0 MATCH *aaaaaaaaaaaaaaaa[^a]*\r\n")
	p.Want("*2\r\n$1\r\n0\r\n*0\r\n")
}
