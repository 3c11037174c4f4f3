package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// BufferBytes is how much unread data one direction of a connection holds before Write blocks.
const BufferBytes = 4 << 20

// A conn is one end of a connection.
type conn struct {
	local, remote net.Addr
	in, out       *stream
}

func newConns(clientAddr, serverAddr net.Addr) (client, server *conn) {
	up, down := newStream(), newStream()
	return &conn{clientAddr, serverAddr, down, up}, &conn{serverAddr, clientAddr, up, down}
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.in.read(p)
	if err != nil && err != io.EOF {
		err = opError("read", c.remote, err)
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.out.write(p)
	if err != nil {
		err = opError("write", c.remote, err)
	}
	return n, err
}

// Close closes both directions. The peer can still read what was written, but its writes fail with EPIPE. As over
// TCP, the first of those writes still succeeds if c has left nothing unread, because only that write causes a reset.
func (c *conn) Close() error {
	var wasClosed bool
	c.in.update(func() {
		wasClosed = c.in.readerClosed
		c.in.isReset = c.in.isReset || c.in.data.Len() > 0 || c.local.Network() != "tcp"
		c.in.readerClosed, c.in.data = true, bytes.Buffer{}
	})
	if wasClosed {
		return opError("close", c.remote, net.ErrClosed)
	}
	return c.CloseWrite()
}

// CloseWrite closes the sending direction, like [net.TCPConn.CloseWrite].
func (c *conn) CloseWrite() error {
	c.out.update(func() { c.out.writerClosed = true })
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.readDeadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writeDeadline = t })
	return nil
}

// A stream is one direction of a connection. It waits on a sync.Cond, which testing/synctest counts as durably blocked.
type stream struct {
	mu      sync.Mutex
	changed sync.Cond

	data                        bytes.Buffer
	writing                     bool // a Write is in progress, and other Writes must not interleave with it
	readerClosed, writerClosed  bool
	isReset                     bool // once the reader has closed, whether writes fail
	readDeadline, writeDeadline time.Time
}

func newStream() *stream {
	s := new(stream)
	s.changed.L = &s.mu
	return s
}

// update runs change under the lock and wakes the reader and the writer.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Broadcast()
}

// wait blocks until c is signaled or the deadline passes. The caller holds c.L.
func wait(c *sync.Cond, deadline time.Time) {
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), func() { wake(c) }).Stop()
	}
	c.Wait()
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

func (s *stream) read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.readerClosed:
			return 0, net.ErrClosed
		case expired(s.readDeadline):
			return 0, os.ErrDeadlineExceeded
		case s.data.Len() > 0 || len(p) == 0:
			s.changed.Broadcast()
			return s.data.Read(p)
		case s.writerClosed:
			return 0, io.EOF
		}
		wait(&s.changed, s.readDeadline)
	}
}

func (s *stream) write(p []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.writing {
		s.changed.Wait()
	}
	s.writing = true
	defer func() {
		s.writing = false
		s.changed.Broadcast()
	}()
	for {
		switch {
		case s.writerClosed:
			return n, net.ErrClosed
		case expired(s.writeDeadline):
			return n, os.ErrDeadlineExceeded
		case s.isReset:
			return n, syscall.EPIPE
		case s.readerClosed:
			s.isReset = true
			return len(p), nil
		}
		if fits := min(len(p)-n, BufferBytes-s.data.Len()); fits > 0 {
			s.data.Write(p[n : n+fits])
			n += fits
			s.changed.Broadcast()
		}
		if n == len(p) {
			return n, nil
		}
		wait(&s.changed, s.writeDeadline)
	}
}
