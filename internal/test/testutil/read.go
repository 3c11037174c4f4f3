package testutil

import (
	"net"
	"testing"
	"time"
)

// maxReadTime is longer than Timeout, so that the deadline of a connection from Dial expires first.
const maxReadTime = Timeout + time.Second

// Read calls nc.Read(b). If that blocks for longer than [Timeout], Read fails the test and interrupts the call. It
// leaves the connection's own deadline alone until then.
//
// Every read in a test needs a deadline, also in a [Bubble]: servers have tickers, so synctest reports no deadlock.
func Read(t testing.TB, nc net.Conn, b []byte) (int, error) {
	timer := time.AfterFunc(maxReadTime, func() {
		if t.Context().Err() == nil { // A goroutine may still be reading after the test has ended.
			t.Errorf("a read has got neither data nor an error within %v", Timeout)
		}
		_ = nc.SetReadDeadline(time.Now())
	})
	defer timer.Stop()
	return nc.Read(b)
}

// LimitReads returns nc with [Read] as its method Read. Unlike a deadline, that suits a connection of any lifetime.
func LimitReads(t testing.TB, nc net.Conn) net.Conn { return limitedConn{nc, t} }

type limitedConn struct {
	net.Conn
	t testing.TB
}

func (c limitedConn) Read(b []byte) (int, error) { return Read(c.t, c.Conn, b) }

// CloseWrite closes the sending direction. The underlying connection must have this method.
func (c limitedConn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}
