package serve

import (
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A corkSpy is a wrapper, like a TLS connection, that records which calls find its socket corked.
type corkSpy struct {
	net.Conn
	t      *testing.T
	corked []string // Only the goroutine of ServeConn appends to it.
}

func (s *corkSpy) NetConn() net.Conn { return s.Conn }

func (s *corkSpy) record(call string) {
	raw, err := s.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		s.t.Error(err)
		return
	}
	_ = raw.Control(func(fd uintptr) { // It fails only if the socket is closed.
		if on, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK); on != 0 {
			s.corked = append(s.corked, call)
		}
	})
}

func (s *corkSpy) Read(b []byte) (int, error) {
	s.record("Read")
	return s.Conn.Read(b)
}

func (s *corkSpy) Write(b []byte) (int, error) {
	s.record("Write")
	return s.Conn.Write(b)
}

func (s *corkSpy) CloseWrite() error {
	s.record("CloseWrite")
	return s.Conn.(*net.TCPConn).CloseWrite()
}

// An endingSession ends its connection after the first request of the line-based test protocol.
type endingSession struct {
	lineSession
	delaysClose bool
}

func (s endingSession) Next(b []byte) (int, error) {
	taken, err := s.lineSession.Next(b)
	if s.delaysClose {
		s.conn.DelayClose(1)
	}
	s.conn.End("")
	return taken, err
}

// TestLastResponseLeavesWithTheClose checks that the socket is corked from the last response until the end of the
// output, unless the response would then have to wait.
func TestLastResponseLeavesWithTheClose(t *testing.T) {
	testutil.LargeButRaced(t)
	for _, test := range []struct {
		name, request string
		delaysClose   bool
		want          []string
	}{
		{name: "ready", request: "say a", want: []string{"Write", "CloseWrite"}},
		{name: "in flight", request: "do a"},
		{name: "delayed close", request: "say a", delaysClose: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			l := newLines()
			cfg := l.config()
			cfg.RequestTimeout = testTimeout
			opened := make(chan *Conn, 1)
			cfg.Open = func(c *Conn) Session {
				opened <- c
				return endingSession{lineSession{l, c}, test.delaysClose}
			}
			s := newServer(t, cfg)
			listener := testutil.Listen(t, "tcp")
			defer listener.Close()
			p := &peer{t, testutil.Dial(t, "tcp", listener.Addr().String())}
			nc, err := listener.Accept()
			testutil.OK(t, err)
			spy := &corkSpy{Conn: nc, t: t}
			served := make(chan error)
			go func() { served <- s.ServeConn(spy) }()

			p.send(test.request)
			if c := <-opened; test.request == "do a" {
				testutil.Eventually(t, "the server waits for the response", func() bool {
					c.mu.Lock()
					defer c.mu.Unlock()
					return c.calls.open == 2 // the request and the farewell
				})
				l.next(1)["a"].complete("a")
			}
			p.want("a")
			p.wantClosed()
			p.Close()
			testutil.OK(t, <-served)
			if !slices.Equal(spy.corked, test.want) {
				t.Errorf("the socket was corked for %q, want %q", spy.corked, test.want)
			}
		})
	}
}
