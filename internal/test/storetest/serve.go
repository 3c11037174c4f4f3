package storetest

import (
	"net"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// NewMemory returns an empty store without limits, which is closed when the test ends.
func NewMemory(t *testing.T) *store.Memory {
	m := store.NewMemory(0)
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// Serve runs a server for backend until the test ends or stop is called. The last argument is the listen address as
// HOST:PORT, or "" for a free port.
//
// In a [testutil.Bubble], requests take a millisecond to arrive, so the clock advances while clients send continuously.
func Serve(t *testing.T, backend store.Store, at string) (address wire.Address, stop func()) {
	t.Helper()
	if at == "" && realclock.InBubble() {
		at = "127.0.0.1:0"
	} else if at == "" {
		free, err := procs.FreeAddresses(1) // the port stays reserved while the server is stopped
		testutil.OK(t, err)
		at = free[0]
	}
	s, err := server.New(server.Config{Store: backend})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp", at)
	if realclock.InBubble() {
		l = delayedListener{l}
	}
	testutil.Serve(t, l, s)
	return testutil.At(t, l), func() { _ = s.Close() }
}

// A delayedListener accepts connections on which each read takes a millisecond.
type delayedListener struct{ net.Listener }

func (l delayedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return delayedConn{nc}, nil
}

type delayedConn struct{ net.Conn }

func (c delayedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Millisecond)
	return n, err
}
