package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// TestOperations checks the session operations and their statuses on every kind of network. It runs once with store
// calls on the connection's goroutine, and once with store calls on worker goroutines.
func TestOperations(t *testing.T) {
	eachNetwork(t, func(t *testing.T, network string) {
		for _, store := range storeVariants(t) {
			operations(t, start(t, network, server.Config{Store: store}).dial(t))
		}
	})
}

func operations(t *testing.T, c *client) {
	id32 := strings.Repeat("k", 32)
	largest := strings.Repeat("d", codec.MaxAddData)
	c.want(wire.NotOK, wire.OpHave, []byte("a"))
	c.want(wire.NotOK, wire.OpGet, []byte("a"))
	c.want(wire.NotOK, wire.OpRemove, []byte("a"))
	c.want(wire.OK, wire.OpAdd, add("a", "hello", time.Minute))
	c.want(wire.MatchingSession, wire.OpAdd, add("a", "hello", time.Minute))
	c.want(wire.MatchingSession, wire.OpAdd, add("a", "other", time.Minute))
	c.want(wire.OK, wire.OpHave, []byte("a"))
	if got := c.roundTrip(wire.OpGet, []byte("a")); string(got) != "hello" {
		t.Errorf("GET returned the wrong data (%d bytes)", len(got))
	}
	c.want(wire.OK, wire.OpRemove, []byte("a"))
	c.want(wire.NotOK, wire.OpRemove, []byte("a"))
	c.want(wire.NotOK, wire.OpGet, []byte("a"))

	c.want(wire.OK, wire.OpAdd, add(id32, largest, wire.MaxTimeout))
	if got := c.roundTrip(wire.OpGet, []byte(id32)); string(got) != largest {
		t.Errorf("GET of the largest session returned the wrong data (%d bytes)", len(got))
	}
	c.want(wire.OK, wire.OpAdd, add(id32+id32, "d", time.Minute))
	if got := c.roundTrip(wire.OpGet, []byte(id32+id32)); string(got) != "d" {
		t.Errorf("GET of a one-byte session returned the wrong data (%d bytes)", len(got))
	}

	// Check the limits on timeouts and ID lengths.
	c.want(wire.TimeoutRange, wire.OpAdd, add("t", "data", wire.MaxTimeout+time.Millisecond))
	c.want(wire.OK, wire.OpAdd, add("0", "data", 0))
	c.want(wire.NotOK, wire.OpGet, []byte("0"))
	c.want(wire.OK, wire.OpAdd, add("0", "data", 0))
	c.want(wire.Corrupt, wire.OpAdd, addLen(4, "data"))
	c.want(wire.Corrupt, wire.OpAdd, addLen(1<<32-1, "data"))
	c.want(wire.IDRange, wire.OpAdd, add("", "data", time.Minute))
	c.want(wire.IDRange, wire.OpAdd, add(id32+id32+"k", "data", time.Minute))
	for _, op := range []wire.Op{wire.OpGet, wire.OpRemove, wire.OpHave} {
		c.want(wire.NotOK, op, nil)
		c.want(wire.NotOK, op, []byte(id32+id32+"k"))
		c.want(wire.NotOK, op, make([]byte, wire.MaxPayload))
	}
	c.want(wire.OK, wire.OpHave, []byte(id32))
}

// addLen returns an ADD payload whose header claims an ID of n bytes, followed by rest.
func addLen(n uint32, rest string) []byte {
	return append([]byte{0, 0, 0, 1, byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}, rest...)
}

// TestLargeResponses checks that GET can return 32768 bytes of session data, which is the most that fits a response and
// more than ADD can store. A GET of a larger or empty session must fail with Disconnected.
func TestLargeResponses(t *testing.T) {
	fronttest.AlsoOnSockets(t, func(t *testing.T) {
		i := start(t, "unix", server.Config{Store: fixedStore{}})
		c := i.dial(t)
		if got := c.roundTrip(wire.OpGet, []byte("32768")); len(got) != wire.MaxPayload {
			t.Errorf("got %d bytes, want wire.MaxPayload", len(got))
		}
		c.want(wire.Disconnected, wire.OpGet, []byte("32769"))
		c.want(wire.Disconnected, wire.OpGet, []byte("0"))
		if log := i.log.String(); !strings.Contains(log, "bytes=32769") {
			t.Errorf("the log does not mention the oversized session: %s", log)
		}
	})
}

// fixedStore is a stub store. Get of a numeric ID returns that number of bytes. Every other call returns an error
// selected by the ID.
type fixedStore struct{}

var errStoreFailure = errors.New("disk on fire")

func (f fixedStore) Get(ctx context.Context, id []byte) ([]byte, error) {
	var n int
	if _, err := fmt.Sscan(string(id), &n); err != nil {
		return nil, f.Have(ctx, id)
	}
	return make([]byte, n), nil
}
func (f fixedStore) Add(ctx context.Context, id, _ []byte, _ time.Duration) error {
	return f.Have(ctx, id)
}
func (f fixedStore) Remove(ctx context.Context, id []byte) error { return f.Have(ctx, id) }
func (fixedStore) Have(_ context.Context, id []byte) error {
	switch string(id) {
	case "wrapped":
		return fmt.Errorf("on the way: %w", wire.MatchingSession)
	case "canceled":
		return context.Canceled
	}
	return errStoreFailure
}

// TestStoreErrors checks how the server reports store errors. A wire status must reach the client unchanged. Any other
// error must become Disconnected, and must be logged unless it is a context error.
func TestStoreErrors(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		i := start(t, "unix", server.Config{Store: fixedStore{}})
		c := i.dial(t)
		c.want(wire.MatchingSession, wire.OpHave, []byte("wrapped"))
		c.want(wire.Disconnected, wire.OpHave, []byte("canceled"))
		// For a GET, the server must replace the store's status MatchingSession with Disconnected. A client would
		// mistake the MatchingSession byte for session data.
		c.want(wire.Disconnected, wire.OpGet, []byte("wrapped"))
		if log := i.log.String(); log != "" {
			t.Errorf("unexpected log output: %s", log)
		}
		for range 50 {
			c.want(wire.Disconnected, wire.OpRemove, []byte("any"))
		}
		c.want(wire.Disconnected, wire.OpAdd, add("any", "topsecret", time.Minute))
		log := i.log.String()
		if n := strings.Count(log, "disk on fire"); n == 0 || n > 30 {
			t.Errorf("got %d log lines for 51 failures, want 1 to 30", n)
		}
		i.Close()
		if log = i.log.String(); !strings.Contains(log, "suppressed=") {
			t.Error("the log does not report suppressed messages")
		}
		if strings.Contains(log, "topsecret") {
			t.Error("session data in the log")
		}
	})
}

// TestStats checks that every response is reported to Config.Observe and counted in Stats.
func TestStats(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var mu sync.Mutex
		seen := make(map[string]int)
		i := start(t, "unix", server.Config{Observe: func(op wire.Op, status wire.Status, took time.Duration) {
			mu.Lock()
			defer mu.Unlock()
			seen[op.String()+" "+status.Name()]++
			if took < 0 {
				t.Errorf("observed a negative duration: %v", took)
			}
		}})
		c := i.dial(t)
		c.want(wire.OK, wire.OpAdd, add("a", "hello", time.Minute))
		c.want(wire.MatchingSession, wire.OpAdd, add("a", "hello", time.Minute))
		c.roundTrip(wire.OpGet, []byte("a"))
		c.want(wire.NotOK, wire.OpHave, []byte("b"))
		in, out := uint64(2*framing.Size(14)+2*framing.Size(1)), uint64(3*framing.Size(1)+framing.Size(5))
		testutil.Eventually(t, "all response bytes are counted", func() bool { return i.Stats().BytesOut == out })
		s := i.Stats()
		if s.Requests() != 4 || s.Accepted != 1 || s.Connections != 1 || s.InFlight != 0 {
			t.Errorf("unexpected statistics: %+v", s)
		}
		if s.Answered(wire.OpAdd, wire.MatchingSession) != 1 || s.Answered(wire.OpGet, wire.OK) != 1 ||
			s.Answered(wire.OpRemove, wire.OK) != 0 {
			t.Errorf("unexpected response counts: %+v", s)
		}
		if s.BytesIn != in {
			t.Errorf("%d bytes in, want %d", s.BytesIn, in)
		}
		mu.Lock()
		defer mu.Unlock()
		if len(seen) != 4 || seen["ADD OK"] != 1 || seen["HAVE NOTOK"] != 1 {
			t.Errorf("observed %v", seen)
		}
	})
}

// TestMinTimeout checks that a session timeout below MinTimeout is raised to MinTimeout, and that a longer timeout is
// unchanged.
func TestMinTimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := &timeoutStore{Memory: newMemory(t), got: make(chan time.Duration, 1)}
		c := start(t, "unix", server.Config{Store: store, MinTimeout: time.Minute}).dial(t)
		for asked, want := range map[time.Duration]time.Duration{
			0: time.Minute, 999 * time.Millisecond: time.Minute, time.Minute: time.Minute, time.Hour: time.Hour,
			wire.MaxTimeout: wire.MaxTimeout,
		} {
			c.want(wire.OK, wire.OpAdd, add(asked.String(), "data", asked))
			if got := <-store.got; got != want {
				t.Errorf("requested a timeout of %v, but the store received %v", asked, got)
			}
		}
		c.want(wire.TimeoutRange, wire.OpAdd, add("x", "data", wire.MaxTimeout+time.Millisecond))
	})
}

type timeoutStore struct {
	*store.Memory
	got chan time.Duration
}

func (s *timeoutStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	s.got <- timeout
	return s.Memory.Add(ctx, id, data, timeout)
}

func TestBadConfig(t *testing.T) {
	m := newMemory(t)
	for want, cfg := range map[string]server.Config{
		"Store is nil":   {},
		"RequestTimeout": {Store: m, Limits: server.Limits{RequestTimeout: -1}},
		"MinTimeout":     {Store: m, MinTimeout: wire.MaxTimeout + 1},
		"IdleTimeout":    {Store: m, Limits: server.Limits{IdleTimeout: -1}},
		"MaxInFlight":    {Store: m, Limits: server.Limits{MaxInFlight: -1}},
		"MaxConns":       {Store: m, Limits: server.Limits{MaxConns: -1}},
	} {
		if _, err := server.New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

// TestSeveralListeners checks that one server can serve several listeners and a ServeConn connection concurrently.
func TestSeveralListeners(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		i := start(t, "unix", server.Config{})
		l := testutil.Listen(t, "tcp")
		served := make(chan error)
		go func() { served <- i.Serve(l) }()
		ours, theirs := net.Pipe()
		go func() { served <- i.ServeConn(theirs) }()

		c := i.dial(t)
		c.want(wire.OK, wire.OpAdd, add("a", "hello", time.Minute))
		(&instance{i.Server, l.Addr(), i.log}).dial(t).want(wire.OK, wire.OpHave, []byte("a"))
		pipe := &client{t, ours, wire.NewReader(ours, wire.Responses)}
		pipe.want(wire.OK, wire.OpHave, []byte("a"))
		ours.Close()
		if err := <-served; err != nil {
			t.Errorf("ServeConn: %v", err)
		}
		i.Close()
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
		if err := i.Serve(l); err != server.ErrClosed {
			t.Errorf("Serve after Close: %v", err)
		}
		if err := i.ServeConn(theirs); err != server.ErrClosed {
			t.Errorf("ServeConn after Close: %v", err)
		}
	})
}

// TestAcceptErrors checks that Serve retries after a temporary accept error, returns nil on io.EOF, and returns any
// other error.
func TestAcceptErrors(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var log testutil.Buffer
		s, err := server.New(server.Config{Store: newMemory(t), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		testutil.OK(t, err)
		defer s.Close()
		l := &failingListener{errs: []error{emfile(), emfile(), io.EOF}}
		if err := s.Serve(l); err != nil || len(l.errs) != 0 {
			t.Errorf("Serve = %v with %d accept errors left, want nil and 0", err, len(l.errs))
		}
		if n := strings.Count(log.String(), "cannot accept"); n != 2 {
			t.Errorf("got %d log lines, want 2", n)
		}
		broken := errors.New("broken")
		if err := s.Serve(&failingListener{errs: []error{broken}}); err != broken {
			t.Errorf("%v, want %v", err, broken)
		}
	})
}
