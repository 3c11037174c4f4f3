package memcache_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// TestDeclaredLengths checks that a request that declares an oversized value is rejected before the value arrives, and
// that the value is then discarded without being buffered.
func TestDeclaredLengths(t *testing.T) {
	chunk := bytes.Repeat([]byte("x"), 1<<16)
	for _, c := range []struct{ name, request, want string }{
		{"text", "set a 0 0 2147483645\r\n", "SERVER_ERROR object too large for cache\r\n"},
		{"meta", "ms a 2147483645\r\n", "SERVER_ERROR object too large for cache\r\n"},
		{"binary", "\x80\x01\x00\x01\x08\x00\x00\x00\xff\xff\xff\xff" + strings.Repeat("\x00", 20) + "a",
			"\x81\x01\x00\x00\x00\x00\x00\x03\x00\x00\x00\x0a" + strings.Repeat("\x00", 12) + "Too large."},
		{"binary, unknown", "\x80\x99\x00\x00\x00\x00\x00\x00\xff\xff\xff\xff" + strings.Repeat("\x00", 12),
			"\x81\x99\x00\x00\x00\x00\x00\x81\x00\x00\x00\x0f" + strings.Repeat("\x00", 12) + "Unknown command"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testutil.SerialBubble(t, func(t *testing.T) {
				_, addr := start(t, memcache.Config{})
				p := fronttest.Dial(t, addr)
				if n := fronttest.Allocated(func() {
					p.Send(c.request)
					p.Want(c.want)
					testutil.OK(t, p.Stream(chunk, 256))
				}); n > 4<<20 {
					t.Errorf("discarding 16 MiB allocated %d bytes, want at most 4 MiB", n)
				}
			})
		})
	}
}

// TestLargeResponsesReadLate checks that a client that requests many large values and delays reading still receives all
// of them, even if they exceed the output buffer limit.
func TestLargeResponsesReadLate(t *testing.T) {
	testutil.Large(t)
	m := store.NewMemory(0)
	defer m.Close()
	for _, as := range fronttest.Wrap(m) {
		for _, db := range databases {
			readLate(t, as, db)
		}
	}
}

func readLate(t *testing.T, as store.Records, db uint8) {
	s, addr := startAt(t, memcache.Config{Store: as, Limits: memcache.Limits{MaxUntaken: 8 << 20}}, "tcp", db)
	fronttest.Dial(t, addr)
	p := fronttest.Dial(t, addr)
	const many = 20
	value := strings.Repeat("x", 1<<20)
	for k := range many {
		p.Send(fmt.Sprintf("set %d 0 0 %d\r\n%s\r\n", k, len(value), value))
		p.Want("STORED\r\n")
	}
	p.Send(strings.Repeat("get x\r\n", 400))
	p.Want(strings.Repeat("END\r\n", 400))
	get, want := "get", ""
	for k := range many {
		get += fmt.Sprint(" ", k)
		want += fmt.Sprintf("VALUE %d 0 %d\r\n%s\r\n", k, len(value), value)
	}
	p.Send(get + "\r\n")
	testutil.Eventually(t, "responses are buffered", func() bool { return s.Stats().Untaken > 4<<20 })
	p.Want(want + "END\r\n")
}

// TestLongGets checks that every text command that reads several keys accepts a line that needs many reads.
func TestLongGets(t *testing.T) {
	missing := strings.Repeat(" "+strings.Repeat("k", 250), 1000)
	for _, command := range []string{"get", "gets", "gat 600", "gats 600", "  gat 600"} {
		testutil.RunBubble(t, command, func(t *testing.T) {
			_, addr := start(t, memcache.Config{})
			p := fronttest.Dial(t, addr)
			p.Send("set last 0 0 1\r\nA\r\n" + command + missing + " last\r\n")
			p.Want("STORED\r\n")
			if got := p.Line(); !strings.HasPrefix(got, "VALUE last 0 1") {
				t.Fatalf("got %q, want the value of the last key", got)
			}
			p.Want("A\r\nEND\r\n")
		})
	}
}

// TestUnterminatedRequests checks that the server closes a connection that sends an endless line or invalid binary
// packets, with bounded memory use and without affecting other clients.
func TestUnterminatedRequests(t *testing.T) {
	for _, c := range []struct{ name, first, more string }{
		{"line", "", "x"},
		{"get", "get ", "a "},
		{"gat", "gat 0 ", "a "},
		{"get of one key", "get ", "a"},
		{"spaces", "", " "},
		{"binary", "\x80\x0a" + strings.Repeat("\x00", 22), "get a\r\n"},
		{"text after all", "version\r\n", "\x80\x00\x00\x00"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testutil.SerialBubble(t, func(t *testing.T) {
				s, addr := start(t, memcache.Config{})
				p, other := fronttest.Dial(t, addr), fronttest.Dial(t, addr)
				chunk := bytes.Repeat([]byte(c.more), 1<<12)
				if n := fronttest.Allocated(func() {
					p.Send(c.first)
					if err := p.Stream(chunk, math.MaxInt); errors.Is(err, os.ErrDeadlineExceeded) {
						t.Error("write timed out, want the server to close the connection")
					}
				}); n > 16<<20 {
					t.Errorf("allocated %d bytes, want at most 16 MiB", n)
				}
				other.Send("version\r\n")
				other.Want("VERSION 1.6.18\r\n")
				if n := s.Stats().Broken; n != 1 {
					t.Errorf("got %d connections closed for protocol errors, want 1", n)
				}
			})
		})
	}
}

// TestIdle checks that 10,000 idle connections do not hinder an active client.
func TestIdle(t *testing.T) {
	testutil.Large(t)
	fronttest.Idle(t, func(maxConns int) (string, func() uint64) {
		s, addr := start(t, memcache.Config{Limits: memcache.Limits{MaxConns: maxConns}})
		return addr, func() uint64 { return s.Stats().Refused }
	}, func(c fronttest.Client) {
		c.Send("set a 0 0 1\r\nA\r\nget a\r\n")
		c.Want("STORED\r\nVALUE a 0 1\r\nA\r\nEND\r\n")
	})
}
