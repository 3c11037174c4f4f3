package client

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// A fakeServer is an in-memory server that runs the function serve for each connection.
type fakeServer struct {
	t     *testing.T
	serve func(p *peer)
	mu    sync.Mutex
	dials int
	down  error
}

func (s *fakeServer) dial(context.Context) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dials++
	if s.down != nil {
		return nil, s.down
	}
	ours, theirs := net.Pipe()
	s.t.Cleanup(func() { _ = theirs.Close() })
	go func() {
		defer theirs.Close()
		s.serve(&peer{t: s.t, nc: theirs, r: wire.NewReader(theirs, wire.Requests)})
	}()
	return ours, nil
}

func (s *fakeServer) set(down error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.down = down
}

func (s *fakeServer) dialled() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dials
}

func newClient(t *testing.T, serve func(p *peer), opts ...Option) (*Client, *fakeServer) {
	s := &fakeServer{t: t, serve: serve}
	c, err := Dial("test", append(opts, WithDialer(s.dial))...)
	testutil.OK(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c, s
}

// respondAlways returns a connection handler that responds to every request with payload.
func respondAlways(payload string) func(p *peer) {
	return func(p *peer) {
		for {
			var m wire.Message
			if p.r.Read(&m) != nil {
				return
			}
			m.Response, m.Payload = true, []byte(payload)
			if _, err := p.nc.Write(wire.AppendMessage(nil, &m)); err != nil {
				return
			}
		}
	}
}

func TestResponses(t *testing.T) {
	id, data := []byte("id"), []byte("data")
	for _, tt := range []struct {
		answer      string
		get, status error
	}{
		{"\x00", nil, nil},
		{"\x01", wire.NotOK, wire.NotOK},
		{"\x02", wire.Disconnected, wire.Disconnected},
		{"", wire.Disconnected, wire.Disconnected},
		{"\x65", nil, wire.MatchingSession},
		{"\xff", nil, wire.Status(255)},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, s := newClient(t, respondAlways(tt.answer))
			ctx := t.Context()
			if _, err := c.Get(ctx, id); err != tt.get {
				t.Errorf("response %q: Get returned %v, want %v", tt.answer, err, tt.get)
			}
			for name, err := range map[string]error{
				"Add": c.Add(ctx, id, data, time.Second), "Remove": c.Remove(ctx, id), "Have": c.Have(ctx, id),
			} {
				if name == "Add" && tt.status == wire.NotOK {
					if !errors.Is(err, wire.NotOK) || !strings.Contains(err.Error(), "refused") {
						t.Errorf("refused ADD returned %v, want NotOK with an explanation", err)
					}
				} else if err != tt.status {
					t.Errorf("response %q: %s returned %v, want %v", tt.answer, name, err, tt.status)
				}
			}
			if n := s.dialled(); n != 1 {
				t.Errorf("got %d connections after valid responses, want 1", n)
			}
		})
	}
}

func TestStatusOfTwoBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newClient(t, respondAlways("\x00\x00"))
		err := c.Remove(t.Context(), []byte("id"))
		wantErrors(t, err, ErrLost, wire.ErrCorrupt)
		synctest.Wait()
		_, err = c.Get(t.Context(), []byte("id"))
		if err != nil || s.dialled() != 2 {
			t.Errorf("after a corrupt response: %v, %d connections", err, s.dialled())
		}
	})
}

func TestRangesAreCheckedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newClient(t, func(p *peer) {
			var m wire.Message
			if p.r.Read(&m) == nil {
				t.Errorf("%s reached the server", m.Op)
			}
		})
		ctx := t.Context()
		id, data, long := []byte("id"), []byte("data"), make([]byte, wire.MaxID+1)
		for _, tt := range []struct{ got, want error }{
			{c.Add(ctx, nil, data, 0), wire.IDRange},
			{c.Add(ctx, long, data, 0), wire.IDRange},
			{c.Add(ctx, id, nil, 0), wire.DataRange},
			{c.Add(ctx, id, make([]byte, wire.MaxData+1), 0), wire.DataRange},
			{c.Add(ctx, id, make([]byte, wire.MaxPayload-8-1), 0), wire.DataRange},
			{c.Add(ctx, id, data, wire.MaxTimeout+1), wire.TimeoutRange},
			{c.Remove(ctx, long), wire.NotOK},
			{c.Have(ctx, nil), wire.NotOK},
		} {
			if tt.got != tt.want {
				t.Errorf("got %v, want %v", tt.got, tt.want)
			}
		}
		if _, err := c.Get(ctx, long); err != wire.NotOK {
			t.Errorf("Get of a long id: %v", err)
		}
	})
}

// TestLostWithRequestInFlight checks that when the connection is lost after the server has read a request, the client
// retries reads but not writes.
func TestLostWithRequestInFlight(t *testing.T) {
	for _, tt := range []struct {
		op    wire.Op
		again bool
	}{{wire.OpAdd, false}, {wire.OpGet, true}, {wire.OpRemove, false}, {wire.OpHave, true}} {
		synctest.Test(t, func(t *testing.T) {
			asked := 0
			c, s := newClient(t, func(p *peer) {
				for {
					var m wire.Message
					if p.r.Read(&m) != nil {
						return
					}
					if m.Op == tt.op {
						if asked++; asked == 1 {
							return
						}
					}
					p.respond(m, "\x00")
				}
			})
			ctx, id := t.Context(), []byte("id")
			warm := c.Have
			if tt.op == wire.OpHave {
				warm = c.Remove
			}
			testutil.OK(t, warm(ctx, id))
			var err error
			switch tt.op {
			case wire.OpAdd:
				err = c.Add(ctx, id, []byte("data"), time.Second)
			case wire.OpGet:
				_, err = c.Get(ctx, id)
			case wire.OpRemove:
				err = c.Remove(ctx, id)
			case wire.OpHave:
				err = c.Have(ctx, id)
			}
			if tt.again && (err != nil || asked != 2 || s.dialled() != 2) {
				t.Errorf("%s: %v, asked %d times on %d connections", tt.op, err, asked, s.dialled())
			}
			if !tt.again {
				wantErrors(t, err, ErrLost)
				if asked != 1 {
					t.Errorf("%s: sent %d times", tt.op, asked)
				}
			}
		})
	}
}

// TestLostBeforeAnyResponse checks that a read fails with ErrLost, not ErrNotSent, if its first attempt was sent and
// its retry could not be sent.
func TestLostBeforeAnyResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newClient(t, func(p *peer) { p.request() })
		err := c.Have(t.Context(), []byte("id"))
		wantErrors(t, err, ErrLost)
		wantNotErrors(t, err, ErrNotSent)
	})
}

// TestReconnects checks that no call fails when the server closes the connection between requests.
func TestReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newClient(t, func(p *peer) {
			var m wire.Message
			if p.r.Read(&m) == nil {
				p.respond(m, "\x00")
			}
		})
		for i := range 20 {
			if err := c.Add(t.Context(), []byte{byte(i + 1)}, []byte("data"), time.Second); err != nil {
				t.Errorf("add %d: %v", i, err)
			}
			synctest.Wait()
		}
		if s.dialled() != 20 {
			t.Errorf("%d connections, want 20", s.dialled())
		}
	})
}

func TestIdleConnectionClosedBeforeAnyUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := true
		c, _ := newClient(t, func(p *peer) {
			if first {
				first = false
				time.Sleep(time.Minute)
				return
			}
			respondAlways("\x00")(p)
		})
		synctest.Sleep(time.Hour)
		testutil.OK(t, c.Have(t.Context(), []byte("id")))
	})
}

// TestServerDown checks that while the server is down, calls fail immediately and connection attempts back off, and
// that the client reconnects once the server is back.
func TestServerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newClient(t, respondAlways("\x00"))
		refused := errors.New("connection refused")
		s.set(refused)
		c.mu.Lock()
		conn := c.conn
		c.mu.Unlock()
		conn.Abort(errors.New("cut"))
		synctest.Sleep(time.Second)
		start := time.Now()
		for range 1000 {
			err := c.Add(t.Context(), []byte("id"), []byte("data"), time.Second)
			wantErrors(t, err, ErrNotSent, refused)
			synctest.Sleep(10 * time.Millisecond)
		}
		if calls := time.Since(start) - 10*time.Second; calls != 0 {
			t.Errorf("the calls took %v", calls)
		}
		if n := s.dialled() - 1; n < 10 || n > 30 {
			t.Errorf("%d attempts to connect in 10 s", n)
		}
		s.set(nil)
		synctest.Sleep(maxBackoff)
		testutil.OK(t, c.Have(t.Context(), []byte("id")))
	})
}

func TestServerThatOnlyAccepts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := newClient(t, func(*peer) {})
		for range 1000 {
			synctest.Wait()
			if err := c.Have(t.Context(), []byte("id")); err == nil {
				t.Error("Have succeeded although the server never responds")
			}
			synctest.Sleep(10 * time.Millisecond)
		}
		if n := s.dialled(); n > 40 {
			t.Errorf("%d attempts to connect in 10 s", n)
		}
	})
}

func TestTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newClient(t, func(p *peer) { _, _ = io.Copy(io.Discard, p.nc) })
		start := time.Now()
		err := c.Have(t.Context(), []byte("id"))
		wantErrors(t, err, ErrTimeout)
		if took := time.Since(start); took != defaultTimeout {
			t.Errorf("took %v without a deadline, want %v", took, defaultTimeout)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		start = time.Now()
		err = c.Add(ctx, []byte("id"), []byte("data"), time.Second)
		wantErrors(t, err, ErrTimeout, context.DeadlineExceeded)
		if took := time.Since(start); took != 50*time.Millisecond {
			t.Errorf("took %v, want 50ms", took)
		}
	})
}

// TestSlowDial checks that concurrent calls share one connection attempt, and that each call waits for it only until
// its own deadline.
func TestSlowDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeServer{t: t, serve: respondAlways("\x00")}
		c, err := New("test", WithDialer(func(ctx context.Context) (net.Conn, error) {
			time.Sleep(time.Second)
			return s.dial(ctx)
		}))
		testutil.OK(t, err)
		defer c.Close()
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() {
				if err := c.Have(t.Context(), []byte("id")); err != nil {
					t.Error(err)
				}
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		wantErrors(t, c.Have(ctx, []byte("id")), ErrTimeout, ErrNotSent)
		wg.Wait()
		if s.dialled() != 1 {
			t.Errorf("%d connections", s.dialled())
		}
	})
}

func TestDialErrors(t *testing.T) {
	refused := errors.New("connection refused")
	_, err := Dial("IP:x:1", WithDialer(func(context.Context) (net.Conn, error) { return nil, refused }))
	wantErrors(t, err, refused)
	if _, err := Dial("localhost"); err == nil {
		t.Error("Dial accepted an address without a prefix")
	}
	_, err = Dial("IP:x:1", WithDialTimeout(time.Millisecond), WithDialer(func(ctx context.Context) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}))
	wantErrors(t, err, context.DeadlineExceeded)
}

// TestWithTLS checks that Dial honors WithTLS, and that it fails instead of falling back to plaintext if the address
// or the dialer does not support TLS.
func TestWithTLS(t *testing.T) {
	testutil.Large(t)
	web := httptest.NewTLSServer(nil)
	defer web.Close()
	secure := testutil.Address(t, "TLS:"+web.Listener.Addr().String())
	longTimeout := WithDialTimeout(testutil.Timeout) // loading the system's certificates may take seconds
	trusting := web.Client().Transport.(*http.Transport).TLSClientConfig
	c, err := Dial(secure.String(), WithTLS(trusting), longTimeout)
	testutil.OK(t, err)
	_ = c.Close()
	var unknown x509.UnknownAuthorityError
	if _, err = Dial(secure.String(), WithTLS(nil), longTimeout); !errors.As(err, &unknown) {
		t.Errorf("without a configuration: %v", err)
	}
	if _, err = Dial(secure.String()); err == nil {
		t.Error("a TLS address without a configuration was accepted")
	}
	plain := testutil.Address(t, "IP:"+web.Listener.Addr().String())
	if _, err = Dial(plain.String(), WithTLS(trusting)); err == nil {
		t.Error("a connection was made without TLS")
	}
	dialer := WithDialer(func(ctx context.Context) (net.Conn, error) { return plain.Dial(ctx) })
	if _, err = Dial(secure.String(), WithTLS(trusting), dialer); err == nil {
		t.Error("WithTLS was accepted together with WithDialer")
	}
}

func TestClientCloseDuringUse(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, _ := newClient(t, respondAlways("\x00"))
		var wg, answered sync.WaitGroup
		answered.Add(8)
		for range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					err := c.Have(t.Context(), []byte("id"))
					if i == 0 {
						answered.Done()
					}
					if err != nil {
						wantErrors(t, err, ErrClosed)
						return
					}
				}
			})
		}
		answered.Wait()
		_ = c.Close()
		wg.Wait()
		_ = c.Close()
		wantErrors(t, c.Add(t.Context(), []byte("id"), []byte("data"), time.Second), ErrClosed, ErrNotSent)
	})
}

func TestCloseDuringDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New("test", WithDialTimeout(time.Hour), WithDialer(func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}))
		testutil.OK(t, err)
		out := make(chan error, 1)
		go func() { out <- c.Have(t.Context(), []byte("id")) }()
		synctest.Wait()
		_ = c.Close()
		wantErrors(t, <-out, ErrClosed)
	})
}
