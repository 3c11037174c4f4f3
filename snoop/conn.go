package snoop

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/base/poison"
	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// readSize is the size of a relay's read buffer in bytes.
const readSize = 8 << 10

// A conn pairs a client connection with the server connection to which its bytes are forwarded.
type conn struct {
	s        *Snooper
	client   net.Conn
	listener string

	tracerMu sync.Mutex // tracerMu guards tracer and reason.
	tracer   *connTracer
	reason   string // reason is the first recorded reason why the connection ended.

	mu      sync.Mutex // mu guards server and aborted.
	server  net.Conn   // nil until connected
	aborted bool
}

func newConn(s *Snooper, client net.Conn, number uint64, listener string) *conn {
	return &conn{s: s, client: client, listener: listener,
		tracer: newConnTracer(&s.cfg, s.queue, s.tally, number, time.Now())}
}

// run completes the client's TLS handshake, if any, connects to the server, and relays both directions until both have
// ended.
func (c *conn) run(ctx context.Context) {
	c.tracer.opened(peer(c.client), c.listener)
	if err := c.handshake(ctx); err != nil {
		fair.CloseAbruptly(c.client)
		c.tracer.closed("as the client's handshake failed: "+shortError(err), time.Now())
		return
	}
	if err := c.connect(ctx); err != nil {
		fair.CloseAbruptly(c.client)
		c.tracer.failed("cannot connect to the server: "+shortError(err), time.Now())
		return
	}
	var relays sync.WaitGroup
	relays.Go(func() { c.relay(toServer, c.client, c.server) })
	relays.Go(func() { c.relay(toClient, c.server, c.client) })
	relays.Wait()
	c.abort()
	c.tracer.closed(c.reason+c.unanswered(ctx), time.Now())
}

// unanswered returns the likely reason why the server closed the connection without ever responding, in parentheses.
// The reason comes from the callback Config.Unanswered. The result is "" if the server did respond, or if no reason is
// known.
func (c *conn) unanswered(ctx context.Context) string {
	gotNoResponse := c.tracer.messages[toServer] > 0 && c.tracer.decoders[toClient].offset == 0
	closedByServer := strings.HasSuffix(c.reason, "by the server")
	if c.s.cfg.Unanswered == nil || !gotNoResponse || !closedByServer {
		return ""
	}
	if why := c.s.cfg.Unanswered(ctx); why != nil {
		return " (" + why.Error() + ")"
	}
	return ""
}

// handshake performs the TLS handshake if the client connected over TLS.
func (c *conn) handshake(ctx context.Context) error {
	t, ok := c.client.(interface{ HandshakeContext(context.Context) error })
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.s.cfg.DialTimeout)
	defer cancel()
	err := t.HandshakeContext(ctx)
	rawconn.AckNow(c.client)
	return tlsconf.Explain(err)
}

// connect dials the server within Config.DialTimeout and stores the connection in c.server.
func (c *conn) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.s.cfg.DialTimeout)
	defer cancel()
	server, err := c.s.cfg.Dial(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = server
	if c.aborted {
		server.Close()
	}
	return nil
}

// abort immediately closes both the client and the server connection.
func (c *conn) abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.aborted = true
	fair.CloseAbruptly(c.client)
	if c.server != nil {
		fair.CloseAbruptly(c.server)
	}
}

// relay copies bytes from src to dst until src ends, and then passes the half-close or reset on to dst. The bytes are
// decoded for display before they are forwarded, so a request is always seen before its response.
func (c *conn) relay(dir direction, src, dst net.Conn) {
	buf := make([]byte, readSize)
	for {
		n, readErr := src.Read(buf)
		if n > 0 {
			c.trace(dir, buf[:n])
			if _, err := dst.Write(buf[:n]); err != nil {
				c.ended(dir, c.describeError(to(dir), err), false)
				stopReading(src)
				return
			}
			poison.Bytes(buf[:n])
		}
		switch {
		case readErr == nil:
		case errors.Is(readErr, io.EOF):
			c.ended(dir, "by the "+from(dir), true)
			if !stopWriting(dst) { // dst does not support half-close, so close both connections
				c.abort()
			}
			return
		default:
			c.ended(dir, c.describeError(from(dir), readErr), !closedLocally(readErr))
			passReset(readErr, dst)
			c.abort()
			return
		}
	}
}

// trace passes the bytes b to the connection's tracer, which decodes and prints them. It is called before the bytes are
// forwarded.
func (c *conn) trace(dir direction, b []byte) {
	c.tracerMu.Lock()
	defer c.tracerMu.Unlock()
	c.tracer.bytes(dir, b, time.Now())
}

// ended records why traffic in the direction dir has ended. byPeer is true if the sender, and not dc_snoop itself,
// ended the traffic.
func (c *conn) ended(dir direction, reason string, byPeer bool) {
	c.tracerMu.Lock()
	defer c.tracerMu.Unlock()
	if byPeer {
		c.tracer.end(dir, time.Now())
	}
	c.reason = cmp.Or(c.reason, reason)
}

// describeError turns an error on one side ("client" or "server") into the close reason shown in the output.
func (c *conn) describeError(side string, err error) string {
	switch {
	case c.s.stopping.Load():
		return "as snooping ended"
	case closedLocally(err):
		return "with the other direction"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "reset by the " + side
	}
	return "as the " + side + " failed: " + shortError(err)
}

// closedLocally reports whether err means that this process closed the connection.
func closedLocally(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrClosed)
}

func from(dir direction) string {
	if dir == toServer {
		return "client"
	}
	return "server"
}

func to(dir direction) string { return from(1 - dir) }

// stopWriting half-closes nc, so that its peer reads EOF. It returns false if nc does not support half-close.
func stopWriting(nc net.Conn) bool {
	w, ok := nc.(interface{ CloseWrite() error })
	return ok && !errors.Is(w.CloseWrite(), errors.ErrUnsupported)
}

// stopReading shuts down the read side of nc, if nc supports that.
func stopReading(nc net.Conn) {
	if r, ok := nc.(interface{ CloseRead() error }); ok {
		_ = r.CloseRead() // ignore the error, which means that the connection is already closed
	}
}

// passReset propagates a TCP reset from one side of the relay to the other. If err is a connection reset, passReset
// configures the connection nc to send a reset when nc is closed.
func passReset(err error, nc net.Conn) {
	if l, ok := nc.(interface{ SetLinger(int) error }); ok && errors.Is(err, syscall.ECONNRESET) {
		_ = l.SetLinger(0) // ignore the error, which means that the connection is already closed
	}
}

// shortError returns the text of err without the addresses that package net adds.
func shortError(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err.Error()
	}
	return err.Error()
}
