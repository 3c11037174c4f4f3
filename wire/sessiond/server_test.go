package sessiond_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/sessiond"
	"github.com/distcache/distcache/wire/store"
)

// These are the request type codes of the sessiond protocol.
const (
	add = iota
	get
	remove
)

// start runs a server for cfg on a loopback port until the test finishes. If cfg.Store is nil, it uses an in-memory
// store.
func start(t testing.TB, cfg sessiond.Config) (*sessiond.Server, netip.AddrPort) {
	t.Helper()
	realclock.Check(t)
	// The defaults could expire on a busy machine.
	cfg.MaxWait, cfg.RequestTimeout = cmp.Or(cfg.MaxWait, testutil.Timeout), testutil.Timeout
	if cfg.Store == nil {
		m := store.NewMemory(0)
		t.Cleanup(func() { m.Close() })
		cfg.Store = m
	}
	s, err := sessiond.New(cfg)
	testutil.OK(t, err)
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testutil.OK(t, err)
	served := make(chan error, 1)
	go func() { served <- s.Serve(c) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return s, c.LocalAddr().(*net.UDPAddr).AddrPort()
}

// A client is a test client that sends sessiond requests over UDP.
type client struct {
	testing.TB
	*net.UDPConn
}

func dial(t testing.TB, addr netip.AddrPort) client {
	t.Helper()
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(addr))
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	testutil.OK(t, c.SetDeadline(time.Now().Add(testutil.Timeout)))
	return client{t, c}
}

func datagram(kind byte, seconds uint16, key, value string) []byte {
	d := append([]byte{1, kind, byte(seconds >> 8), byte(seconds)}, make([]byte, 32)...)
	copy(d[4:], key)
	return append(d, value...)
}

func (c client) send(kind byte, seconds uint16, key, value string) {
	c.Helper()
	_, err := c.Write(datagram(kind, seconds, key, value))
	testutil.OK(c, err)
}

// want reads the response to a GET, and fails the test unless it contains key and value. An empty value means that a
// miss is expected.
func (c client) want(key, value string) {
	c.Helper()
	b := make([]byte, 1000)
	n, err := c.Read(b)
	testutil.OK(c, err)
	want := datagram(0x81, 0, key, value)
	if value == "" {
		want[1] = 0x80
	}
	if b[2], b[3] = 0, 0; !bytes.Equal(b[:n], want) {
		c.Fatalf("got %q, want %q", b[:n], want)
	}
}

// TestOverUDP runs on real sockets, because the server takes a *net.UDPConn. No subtest depends on how long a step
// takes.
func TestOverUDP(t *testing.T) {
	realclock.Check(t)
	t.Run("Sessions", testSessions)
	t.Run("Remove", testRemove)
	t.Run("Timeout", testTimeout)
	t.Run("MalformedDatagrams", testMalformedDatagrams)
	t.Run("Overload", testOverload)
	t.Run("Failure", testFailure)
	t.Run("DisallowedClients", testDisallowedClients)
	t.Run("Config", testConfig)
}

func testSessions(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	for name, s := range map[string]store.Store{"memory": m, "waiting": struct{ store.Store }{m}} {
		t.Run(name, func(t *testing.T) {
			srv, addr := start(t, sessiond.Config{Store: s})
			p := dial(t, addr)
			key, value := strings.Repeat("\xff", 30)+name[:2], strings.Repeat("v", 512)
			p.send(get, 0, key, "")
			p.want(key, "")
			p.send(add, 300, key, value)
			testutil.Eventually(t, "the session", func() bool { return m.Have(t.Context(), []byte(key)) == nil })
			p.send(get, 0, key, "")
			p.want(key, value)
			p.send(remove, 0, key, "")
			p.send(get, 0, key, "")
			p.want(key, value)
			if n := srv.Stats().Ignored; n != 1 {
				t.Errorf("got %d ignored REMOVE requests, want 1", n)
			}
		})
	}
}

func testRemove(t *testing.T) {
	_, addr := start(t, sessiond.Config{AllowRemove: true})
	p := dial(t, addr)
	p.send(add, 300, "short", "value")
	p.send(get, 0, "short", "")
	p.want("short", "value")
	p.send(remove, 0, "short", "")
	p.send(get, 0, "short", "")
	p.want("short", "")
}

// testTimeout checks that the timeout field of a NEW request is interpreted as seconds.
func testTimeout(t *testing.T) {
	s := ttlRecorder{timeouts: make(chan time.Duration, 1)}
	_, addr := start(t, sessiond.Config{Store: s})
	dial(t, addr).send(add, 64800, "a", "value")
	if got := <-s.timeouts; got != 18*time.Hour {
		t.Errorf("got TTL %v, want 18h", got)
	}
}

// A ttlRecorder is a fake store that sends the TTL of each added session to a channel.
type ttlRecorder struct {
	store.Store
	timeouts chan time.Duration
}

func (r ttlRecorder) Add(_ context.Context, _, _ []byte, timeout time.Duration) error {
	r.timeouts <- timeout
	return nil
}

// testMalformedDatagrams checks that malformed datagrams are counted and get no response at all.
func testMalformedDatagrams(t *testing.T) {
	s, addr := start(t, sessiond.Config{})
	p := dial(t, addr)
	whole := datagram(get, 0, "k", "")
	all := [][]byte{{}, {1}, whole[:35], datagram(get, 0, "k", strings.Repeat("x", 513)), []byte("get k\r\n"),
		append([]byte{2}, whole[1:]...), append([]byte{1, 3}, whole[2:]...), append([]byte{1, 0x81}, whole[2:]...)}
	for _, b := range all {
		_, err := p.Write(b)
		testutil.OK(t, err)
	}
	p.send(get, 0, "last", "")
	p.want("last", "")
	if n := s.Stats().Broken; n != uint64(len(all)) {
		t.Errorf("got %d malformed datagrams, want %d", n, len(all))
	}
}

// A hangingStore is an in-memory store whose Get blocks for keys that start with "h". Such a Get signals on the channel
// hangingStore.in, and then waits for a value on the channel hangingStore.out.
type hangingStore struct {
	*store.Memory
	in, out chan struct{}
}

// NonBlocking makes the server call Get on the goroutine that reads the socket, so that later requests queue up.
func (hangingStore) NonBlocking(store.Op) bool { return true }

func (h hangingStore) Get(ctx context.Context, id []byte) ([]byte, error) {
	if id[0] == 'h' {
		select {
		case h.in <- struct{}{}:
			<-h.out
		case <-ctx.Done():
		}
	}
	return h.Memory.Get(ctx, id)
}

// TestStaleRequestsAreDropped checks that requests queued for longer than MaxWait while the server was blocked are
// dropped. Their clients have given up, and their data may be outdated.
func TestStaleRequestsAreDropped(t *testing.T) {
	testutil.Large(t)
	testutil.NeedsLinux(t, "the arrival times of datagrams")
	m := store.NewMemory(0)
	defer m.Close()
	h := hangingStore{m, make(chan struct{}), make(chan struct{})}
	const wait = time.Second
	s, addr := start(t, sessiond.Config{Store: h, MaxWait: wait})
	p := dial(t, addr)
	// The test needs the kernel's receive timestamps, which start with a short delay after they are enabled. Retry
	// until they work.
	testutil.Until(t, func() error {
		before, ignored, stored := s.Stats().Late, s.Stats().Ignored, m.Len()
		p.send(get, 0, "hang", "")
		select {
		case <-h.in:
		case <-time.After(2 * wait):
			return errors.New("the server did not block: the blocking request was itself dropped as stale")
		}
		p.send(add, 300, fmt.Sprint("late", before), "value")
		p.send(get, 0, "late", "")
		sent := time.Now().Round(0) // use the wall clock, as the kernel's timestamps do
		testutil.Eventually(t, "time", func() bool { return time.Now().Round(0).Sub(sent) > wait })
		h.out <- struct{}{}
		testutil.Eventually(t, "the last request", func() bool {
			// This REMOVE marks the end of the queued requests. Send it repeatedly, because the server may drop it as
			// stale too.
			p.send(remove, 0, "last", "")
			return s.Stats().Ignored > ignored
		})
		if late := s.Stats().Late - before; late != 2 || m.Len() != stored {
			return fmt.Errorf("%d requests were dropped, %d stored", late, m.Len()-stored)
		}
		return nil
	})
}

// testOverload checks that requests beyond MaxRequests are dropped, and that the admitted requests still get their
// responses.
func testOverload(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	h := hangingStore{m, make(chan struct{}, 10), make(chan struct{})}
	s, addr := start(t, sessiond.Config{Store: struct{ store.Store }{h}, MaxRequests: 2})
	p := dial(t, addr)
	for range 5 {
		p.send(get, 0, "hang", "")
	}
	testutil.Eventually(t, "dropped requests", func() bool { return s.Stats().Overloaded == 3 })
	if n := s.Stats().InFlight; n != 2 {
		t.Errorf("got %d requests in flight, want 2", n)
	}
	for range 2 {
		h.out <- struct{}{}
		p.want("hang", "")
	}
}

// testFailure checks that a store error is counted and is reported to the client as a miss, so that stunnel can start a
// full handshake without waiting.
func testFailure(t *testing.T) {
	m := store.NewMemory(0)
	s, addr := start(t, sessiond.Config{Store: m})
	m.Close()
	p := dial(t, addr)
	p.send(get, 0, "k", "")
	p.want("k", "")
	stats, n := s.Stats(), uint64(0)
	stats.Each(func(command string, status wire.Status, times uint64) {
		if command == "get" && status == wire.Disconnected {
			n = times
		}
	})
	if n != 1 {
		t.Errorf("got %d failed GET requests, want 1", n)
	}
}

// testDisallowedClients checks that requests from outside Config.Clients are dropped, and that requests from inside get
// a response.
func testDisallowedClients(t *testing.T) {
	testutil.NeedsLinux(t, "a second loopback address")
	s, addr := start(t, sessiond.Config{Clients: []netip.Prefix{netip.MustParsePrefix("127.0.0.2/32")}})
	dial(t, addr).send(get, 0, "k", "")
	testutil.Eventually(t, "a dropped request", func() bool { return s.Stats().Strangers == 1 })
	from := &net.UDPAddr{IP: net.IPv4(127, 0, 0, 2)}
	c, err := net.DialUDP("udp", from, net.UDPAddrFromAddrPort(addr))
	testutil.OK(t, err)
	defer c.Close()
	testutil.OK(t, c.SetDeadline(time.Now().Add(testutil.Timeout)))
	p := client{t, c}
	p.send(get, 0, "k", "")
	p.want("k", "")
}

func testConfig(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	for _, cfg := range []sessiond.Config{{}, {Store: m, MaxWait: -1}, {Store: m, MaxRequests: -1}} {
		if s, err := sessiond.New(cfg); err == nil || !strings.HasPrefix(err.Error(), "sessiond: ") {
			t.Errorf("%+v: %v, %v", cfg, s, err)
		}
	}
	s, err := sessiond.New(sessiond.Config{Store: m})
	testutil.OK(t, err)
	s.Close()
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testutil.OK(t, err)
	if err := s.Serve(c); err != sessiond.ErrClosed {
		t.Errorf("Serve after Close: %v", err)
	}
}
