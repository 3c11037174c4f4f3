package server_test

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// TestBadInput checks that each kind of protocol violation closes the connection after the pending responses are sent,
// logs one line, and does not affect other connections.
func TestBadInput(t *testing.T) {
	full := "00110000 00 00000001 00 00 00 0800" + strings.Repeat("00", 2048)
	var random [100000]byte
	for i := range random {
		random[i] = byte(rand.Uint32())
	}
	random[0] = 0xff // make sure the random bytes match no known protocol
	cases := []struct{ name, hex, rule string }{
		{"wrong version", "00100000", "version"},
		{"http", "474554202f", "speaks HTTP"},
		{"response", "00110000 01", "is_response"},
		{"class", "00110000 00 00000001 02", "op_class"},
		{"peer class", "00110000 00 00000001 70", "op_class"},
		{"operation", "00110000 00 00000001 00 04", "unknown operation"},
		{"complete", "00110000 00 00000001 00 00 02", "complete"},
		{"short incomplete", "00110000 00 00000001 00 00 00 0005", "incomplete frame"},
		{"long frame", "00110000 00 00000001 00 00 01 0801", "data_len"},
		{"mixed", full + "00110000 00 00000002", "interleave"},
		{"oversized", strings.Repeat(full, 16), "largest size"},
		{"short ADD", "00110000 00 00000001 00 00 01 0007 00000000000000", "ADD payload"},
		{"random", hex.EncodeToString(random[:]), "does not speak"},
	}
	for _, x := range cases {
		t.Run(x.name, func(t *testing.T) {
			eachNetwork(t, func(t *testing.T, network string) {
				for _, store := range storeVariants(t) {
					i := start(t, network, server.Config{Store: store})
					other := i.dial(t)
					other.want(wire.OK, wire.OpAdd, add("a", "hello", time.Minute))

					bad, err := hex.DecodeString(strings.ReplaceAll(x.hex, " ", ""))
					testutil.OK(t, err)
					c := i.dial(t)
					c.write(append(request(9, wire.OpGet, []byte("a")), bad...))
					if m := c.recv(); m.UID != 9 || string(m.Payload) != "hello" {
						t.Errorf("response to the valid request has uid %d, %d bytes; want 9, 5", m.UID, len(m.Payload))
					}
					c.wantClosed()
					c.Close()

					other.want(wire.OK, wire.OpHave, []byte("a"))
					testutil.Eventually(t, "the connection is closed", func() bool {
						return i.Stats().Connections == 1
					})
					log := i.log.String()
					if !regexp.MustCompile(`^[^\n]* remote=[^\n]*` + x.rule + `[^\n]*\n$`).MatchString(log) {
						t.Errorf("log = %q, want one line with %q", log, x.rule)
					}
					if n := i.Stats().Broken; n != 1 {
						t.Errorf("Stats.Broken = %d, want 1", n)
					}
				}
			})
		})
	}
}

// TestBadInputLogIsLimited checks that log messages about bad connections are rate-limited.
func TestBadInputLogIsLimited(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		i := start(t, "unix", server.Config{})
		for range 100 {
			c := i.dial(t)
			c.write([]byte{0xff})
			c.wantClosed()
			c.Close()
		}
		i.Close()
		if n := strings.Count(i.log.String(), "\n"); n == 0 || n > 50 {
			t.Errorf("got %d log lines for 100 connections, want 1 to 50", n)
		}
		if !strings.Contains(i.log.String(), "suppressed=") {
			t.Error("the log does not report suppressed messages")
		}
	})
}

// TestStoppedMidMessage checks that a client that stalls in the middle of a message is disconnected after
// MessageTimeout, but a client that pauses between messages is not.
func TestStoppedMidMessage(t *testing.T) { testutil.Bubble(t, testStoppedMidMessage) }

func testStoppedMidMessage(t *testing.T) {
	i := start(t, "tcp", server.Config{Limits: server.Limits{MessageTimeout: 50 * time.Millisecond}})
	other := i.dial(t)
	other.want(wire.NotOK, wire.OpHave, []byte("a"))
	whole := request(1, wire.OpAdd, add("a", strings.Repeat("x", 5000), time.Minute))
	for _, n := range []int{1, 13, 14, 15, framing.HeaderSize + framing.MaxFrameData, len(whole) - 1} {
		c := i.dial(t)
		c.write(whole[:n])
		c.wantClosed()
	}
	if n := i.Stats().Stalled; n != 6 {
		t.Errorf("Stats.Stalled = %d, want 6", n)
	}
	if !strings.Contains(i.log.String(), "incomplete request: read timed out") {
		t.Errorf("the log lacks the reason for the disconnect: %s", i.log)
	}
	other.want(wire.NotOK, wire.OpHave, []byte("a"))
}

// TestByteByByte checks that the server accepts a message that arrives one byte at a time.
func TestByteByByte(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := start(t, "unix", server.Config{}).dial(t)
		for _, b := range request(3, wire.OpAdd, add("a", strings.Repeat("x", 2100), time.Minute)) {
			c.write([]byte{b})
		}
		if m := c.recv(); m.UID != 3 || !bytes.Equal(m.Payload, []byte{0}) {
			t.Errorf("got uid %d, payload %x; want uid 3, OK", m.UID, m.Payload)
		}
	})
}

// TestNeverReads checks that a client that never reads its responses is disconnected after WriteTimeout, and does not
// block other clients.
func TestNeverReads(t *testing.T) {
	fronttest.AlsoOnSockets(t, func(t *testing.T) {
		for _, store := range storeVariants(t) {
			limits := server.Limits{WriteTimeout: 50 * time.Millisecond}
			i := start(t, "unix", server.Config{Store: store, Limits: limits})
			other := i.dial(t)
			other.want(wire.OK, wire.OpAdd, add("a", strings.Repeat("x", 30000), time.Minute))
			c := i.dial(t)
			get := bytes.Repeat(request(1, wire.OpGet, []byte("a")), 1000)
			var err error
			for err == nil {
				_, err = c.Write(get)
			}
			if os.IsTimeout(err) {
				t.Fatal("the server did not disconnect a client that never reads")
			}
			if !strings.Contains(i.log.String(), "slow client") {
				t.Errorf("the log lacks the reason for the disconnect: %s", i.log)
			}
			other.want(wire.OK, wire.OpHave, []byte("a"))
			i.waitForStats(t, "the client's resources are released", func(s server.Stats) bool {
				return s.Connections == 1 && s.InFlight == 0 && s.Stalled == 1
			})
		}
	})
}

// TestIdle checks that an idle client is disconnected after IdleTimeout, unless it has a request in flight.
func TestIdle(t *testing.T) {
	for _, network := range networks {
		testutil.RunBubble(t, network, func(t *testing.T) {
			store := newGateStore(t, "a")
			limits := server.Limits{IdleTimeout: 50 * time.Millisecond}
			i := start(t, network, server.Config{Store: store, Limits: limits})
			busy := i.dial(t)
			busy.send(1, wire.OpHave, []byte("a"))
			<-store.entered
			idle := i.dial(t)
			idle.want(wire.NotOK, wire.OpHave, []byte("b"))
			idle.wantClosed()
			idle = i.dial(t)
			idle.wantClosed()
			if n := i.Stats().Idled; n != 2 {
				t.Errorf("Stats.Idled = %d, want 2", n)
			}
			store.gates["a"] <- 1
			if m := busy.recv(); m.UID != 1 {
				t.Errorf("unexpected response uid %d", m.UID)
			}
			busy.wantClosed()
			if log := i.log.String(); log != "" {
				t.Errorf("unexpected log output: %s", log)
			}
		})
	}
}

// TestHalfClose checks that a client still receives its responses after it closes its side of the connection for
// writing.
func TestHalfClose(t *testing.T) {
	eachNetwork(t, func(t *testing.T, network string) {
		store := newGateStore(t, "a")
		i := start(t, network, server.Config{Store: store})
		c := i.dial(t)
		c.send(1, wire.OpHave, []byte("a"))
		c.send(2, wire.OpHave, []byte("b"))
		c.Conn.(interface{ CloseWrite() error }).CloseWrite()
		if m := c.recv(); m.UID != 2 {
			t.Errorf("first response has uid %d, want 2", m.UID)
		}
		store.gates["a"] <- 1
		if m := c.recv(); m.UID != 1 {
			t.Errorf("second response has uid %d, want 1", m.UID)
		}
		c.wantClosed()
	})
}

// TestDisconnectWithRequestsInFlight checks that the server releases all resources of a client that disconnects with
// requests in flight.
func TestDisconnectWithRequestsInFlight(t *testing.T) {
	eachNetwork(t, func(t *testing.T, network string) {
		store := newGateStore(t, "a")
		i := start(t, network, server.Config{Store: store})
		for range 20 {
			c := i.dial(t)
			c.send(1, wire.OpHave, []byte("a"))
			<-store.entered
			c.Close()
		}
		for range 20 {
			store.gates["a"] <- 1
		}
		i.waitForStats(t, "all resources are released", func(s server.Stats) bool {
			return s.Connections == 0 && s.InFlight == 0
		})
		i.dial(t).want(wire.NotOK, wire.OpHave, []byte("b"))
	})
}

// TestMaxConns checks that a connection over the MaxConns limit is closed immediately, and that new connections are
// accepted again after one closes.
func TestMaxConns(t *testing.T) {
	eachNetwork(t, func(t *testing.T, network string) {
		i := start(t, network, server.Config{Limits: server.Limits{MaxConns: 2}})
		first, second := i.dial(t), i.dial(t)
		first.want(wire.NotOK, wire.OpHave, []byte("a"))
		second.want(wire.NotOK, wire.OpHave, []byte("a"))
		third := i.dial(t)
		third.wantClosed()
		if s := i.Stats(); s.Refused != 1 || s.Connections != 2 || !strings.Contains(i.log.String(), "limit=2") {
			t.Errorf("%+v; log: %s", s, i.log)
		}
		_, theirs := net.Pipe()
		if err := i.ServeConn(theirs); err != server.ErrMaxConns {
			t.Errorf("ServeConn = %v, want ErrMaxConns", err)
		}
		first.Close()
		testutil.Eventually(t, "a slot is free", func() bool { return i.Stats().Connections == 1 })
		i.dial(t).want(wire.NotOK, wire.OpHave, []byte("a"))
	})
}

// A failingListener is a net.Listener whose Accept returns the errors in errs, one per call.
type failingListener struct{ errs []error }

func (l *failingListener) Accept() (net.Conn, error) {
	err := l.errs[0]
	l.errs = l.errs[1:]
	return nil, err
}
func (*failingListener) Close() error   { return nil }
func (*failingListener) Addr() net.Addr { return &net.UnixAddr{Name: "failing", Net: "unix"} }

func emfile() error {
	return &net.OpError{Op: "accept", Net: "unix", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
}

// TestMaxUntaken checks that clients that request much data and never read it use bounded memory until they are
// disconnected, and that other clients are unaffected.
func TestMaxUntaken(t *testing.T) {
	fronttest.AlsoOnSockets(t, func(t *testing.T) {
		const limit = 1 << 20
		limits := server.Limits{MaxUntaken: limit, WriteTimeout: time.Second, RequestTimeout: time.Hour}
		i := start(t, "unix", server.Config{Store: slowPath{newMemory(t)}, Limits: limits})
		good := i.dial(t)
		large := strings.Repeat("x", 32000)
		good.want(wire.OK, wire.OpAdd, add("large", large, time.Minute))
		good.want(wire.OK, wire.OpAdd, add("other", large, time.Minute))
		// Open four connections that send many requests and never read. Each alternates between two session IDs, so
		// that the server produces responses for one ID while those for the other ID are still unread.
		for range 4 {
			both := append(request(1, wire.OpGet, []byte("large")), request(2, wire.OpGet, []byte("other"))...)
			i.dial(t).write(bytes.Repeat(both, 256))
		}
		for i.Stats().Stalled < 4 {
			if got := good.roundTrip(wire.OpGet, []byte("large")); string(got) != large {
				t.Fatalf("got a response of %d bytes, want %d", len(got), len(large))
			}
			// Tolerate twice the limit on buffered response bytes, because each connection may exceed the server-wide
			// limit by a small amount.
			if n := i.Stats().Untaken; n > 2*limit {
				t.Fatalf("%d response bytes are buffered, more than twice the limit", n)
			}
			time.Sleep(10 * time.Millisecond) // A fake clock advances only while the test waits.
		}
		i.Close()
		if !strings.Contains(i.log.String(), "slow client") {
			t.Errorf("the log does not mention the slow client: %q", i.log)
		}
		if n := i.Stats().Untaken; n != 0 {
			t.Errorf("%d response bytes are buffered after Close, want 0", n)
		}
	})
}

// TestManyIdle checks that ten thousand idle connections do not hinder an active connection.
func TestManyIdle(t *testing.T) {
	testutil.Large(t)
	fronttest.Idle(t, func(maxConns int) (string, func() uint64) {
		i := start(t, "tcp", server.Config{Limits: server.Limits{MaxConns: maxConns}})
		return i.addr.String(), func() uint64 { return i.Stats().Refused }
	}, func(c fronttest.Client) {
		c.Send(string(request(1, wire.OpHave, []byte("x"))))
		none := wire.Message{Response: true, UID: 1, Op: wire.OpHave, Payload: []byte{byte(wire.NotOK)}}
		c.Want(string(wire.AppendMessage(nil, &none)))
	})
}
