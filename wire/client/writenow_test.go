package client

import (
	"bytes"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// socketPair returns a Conn on a Unix socket and the socket's other end. The send buffer is much smaller than a burst
// of requests, which forces partial writes.
func socketPair(t *testing.T) (*Conn, net.Conn) {
	t.Helper()
	l := testutil.Listen(t, "unix")
	a := testutil.Dial(t, "unix", l.Addr().String())
	b, err := l.Accept()
	testutil.OK(t, err)
	t.Cleanup(func() { b.Close() })
	testutil.OK(t, a.(*net.UnixConn).SetWriteBuffer(4096))
	c := NewConn(a, ConnConfig{MaxInFlight: 100})
	t.Cleanup(func() { c.Close() })
	return c, testutil.LimitReads(t, b)
}

// TestWriteNowLeavesRest checks that when the kernel accepts only part of a non-blocking write, the remaining bytes are
// sent later, complete and in order.
func TestWriteNowLeavesRest(t *testing.T) {
	testutil.LargeButRaced(t)
	c, peer := socketPair(t)
	payload := bytes.Repeat([]byte("0123456789abcdef"), wire.MaxPayload/16)
	answers := make(chan error, 100)
	for range 50 {
		if _, err := c.Start(wire.OpGet, payload, func(_ []byte, err error) { answers <- err }); err != nil {
			t.Fatal(err)
		}
	}
	r := wire.NewReader(peer, wire.Requests)
	var m wire.Message
	for uid := range uint32(50) {
		if err := r.Read(&m); err != nil || m.UID != uid+1 || !bytes.Equal(m.Payload, payload) {
			t.Fatalf("request %d arrived with %d bytes, %v", m.UID, len(m.Payload), err)
		}
		m.Response = true
		m.Payload = m.Payload[:1]
		if _, err := peer.Write(wire.AppendMessage(nil, &m)); err != nil {
			t.Fatal(err)
		}
	}
	for range 50 {
		testutil.OK(t, <-answers)
	}
}

// TestWriteNowLost checks that if the peer closes the connection after part of the first request was written, the first
// request fails with ErrLost and the second with ErrNotSent.
func TestWriteNowLost(t *testing.T) {
	testutil.LargeButRaced(t)
	c, peer := socketPair(t)
	payload := make([]byte, wire.MaxPayload)
	first, second := make(chan error, 1), make(chan error, 1)
	if _, err := c.Start(wire.OpGet, payload, func(_ []byte, err error) { first <- err }); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Start(wire.OpGet, payload, func(_ []byte, err error) { second <- err }); err != nil {
		t.Fatal(err)
	}
	peer.Close()
	if err := <-first; !errors.Is(err, ErrLost) || errors.Is(err, ErrNotSent) {
		t.Errorf("the first request ended with %v", err)
	}
	if err := <-second; !errors.Is(err, ErrNotSent) {
		t.Errorf("the second request ended with %v", err)
	}
	select {
	case <-c.Done():
	case <-time.After(testutil.Timeout):
		t.Error("the connection is not lost")
	}
}

// A stuckConn is a connection whose normally non-blocking WriteNow method blocks until the test closes the release
// channel.
type stuckConn struct {
	net.Conn
	writes, release chan struct{}
}

func (s stuckConn) WriteNow([]byte) int {
	select {
	case <-s.release:
	default:
		close(s.writes)
		<-s.release
	}
	return 0
}

// TestCloseDuringWriteNow checks that Close waits until all requests have failed, including a request that is being
// written at that moment.
func TestCloseDuringWriteNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		s := stuckConn{ours, make(chan struct{}), make(chan struct{})}
		c := NewConn(s, ConnConfig{})
		var ended atomic.Bool
		go c.Start(wire.OpGet, []byte("x"), func([]byte, error) { ended.Store(true) })
		<-s.writes
		go func() {
			<-c.Done()
			synctest.Wait() // wait for the reader goroutine to exit
			close(s.release)
		}()
		c.Close()
		if !ended.Load() {
			t.Error("Close has returned before the request ended")
		}
	})
}
