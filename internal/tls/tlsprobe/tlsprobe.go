// Package tlsprobe detects whether a connection failed because one end uses TLS and the other does not. Without a
// probe, each end sees only that the connection was closed.
package tlsprobe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/distcache/distcache/wire"
)

// probeTimeout limits the total time spent probing one address.
const probeTimeout = time.Second

// Explain adds a diagnosis to err, the error from a connection to the given address. If the server closed the
// connection, Explain probes the server for a TLS mismatch: the address specifies TLS and the server speaks plaintext,
// or the reverse. If it finds a mismatch, it returns an error that says so and wraps err. Otherwise it returns err.
func Explain(ctx context.Context, at wire.Address, err error) error {
	if !IsConnClosed(err) {
		return err
	}
	if why := Mismatch(ctx, at); why != nil {
		return &explainedError{why, err}
	}
	return err
}

// An explainedError replaces the message of the error e.err with that of e.why, and unwraps to e.err.
type explainedError struct{ why, err error }

func (e *explainedError) Error() string { return e.why.Error() }
func (e *explainedError) Unwrap() error { return e.err }

// IsConnClosed reports whether err means that the peer closed the connection.
func IsConnClosed(err error) bool {
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}

// Mismatch probes whether the given address specifies TLS while its server speaks plaintext, or the reverse. If so, it
// returns an error that gives the correct address. It returns nil if the address matches the server or the probe is
// inconclusive.
func Mismatch(ctx context.Context, at wire.Address) error {
	if at.Network() != "tcp" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, place, _ := strings.Cut(at.String(), ":")
	if !at.Secure() {
		if first, ok := firstResponseByte(ctx, at, sendClientHello); ok && isTLS(first) {
			return fmt.Errorf("%v: the server speaks TLS: its address is TLS:%s", at, place)
		}
		return nil
	}
	plain, err := wire.ParseAddress("IP:" + place)
	if err != nil {
		return nil
	}
	// Probe with a TLS ClientHello, to which even a plaintext HTTP server responds.
	first, ok := firstResponseByte(ctx, plain, sendClientHello)
	if !ok {
		first, ok = firstResponseByte(ctx, plain, sendPing)
	}
	if ok && !isTLS(first) {
		return fmt.Errorf("%v: the server does not speak TLS: its address is %v", at, plain)
	}
	return nil
}

// isTLS reports whether first, the first byte of a server's response, starts a TLS alert or handshake record.
func isTLS(first byte) bool { return first == 21 || first == 22 }

// sendPing sends a distcache HAVE request on c and reads the first byte of the response.
func sendPing(_ context.Context, c net.Conn) {
	_, _ = c.Write(wire.AppendMessage(nil, &wire.Message{UID: 1, Op: wire.OpHave}))
	_, _ = c.Read(make([]byte, 1))
}

// sendClientHello starts a TLS handshake on c, which makes the server send the first bytes of a response.
func sendClientHello(ctx context.Context, c net.Conn) {
	_ = tls.Client(c, &tls.Config{ServerName: "localhost"}).HandshakeContext(ctx)
}

// firstResponseByte connects to the given address, calls the function send on the connection, and returns the first
// byte that the server sends back. ok is false if the server sends nothing.
func firstResponseByte(ctx context.Context, at wire.Address,
	send func(context.Context, net.Conn)) (first byte, ok bool) {
	c, err := at.Dial(ctx)
	if err != nil {
		return 0, false
	}
	defer c.Close()
	if until, ok := ctx.Deadline(); ok && c.SetDeadline(until) != nil {
		return 0, false
	}
	p := &peekConn{Conn: c}
	send(ctx, p)
	return p.first, p.ok
}

// A peekConn is a net.Conn whose Read records the first byte received and then returns io.EOF.
type peekConn struct {
	net.Conn
	first byte
	ok    bool
}

func (p *peekConn) Read([]byte) (int, error) {
	var b [1]byte
	if n, err := p.Conn.Read(b[:]); n == 0 {
		return 0, err
	}
	p.first, p.ok = b[0], true
	return 0, io.EOF
}
