// Package tlsprobe finds out whether a connection failed because one end speaks TLS and the other does not. All that
// either end sees of that is a connection that was closed.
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

// timeout bounds a question to a server.
const probeTimeout = time.Second

// Explain returns err, the error of a connection to an address. If the server closed the connection, Explain connects
// again, and if the address is one with TLS and the server speaks none, or the other way round, the error says that
// and wraps err.
func Explain(ctx context.Context, at wire.Address, err error) error {
	if !IsConnClosed(err) {
		return err
	}
	if why := Mismatch(ctx, at); why != nil {
		return &explainedError{why, err}
	}
	return err
}

// An explained error reads like why, and is err to programs.
type explainedError struct{ why, err error }

func (e *explainedError) Error() string { return e.why.Error() }
func (e *explainedError) Unwrap() error { return e.err }

// IsConnClosed tells whether an error is that the peer closed the connection.
func IsConnClosed(err error) bool {
	for _, end := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, end) {
			return true
		}
	}
	return false
}

// Mismatch connects to an address, and returns an error that names the right one if the address is one with TLS and the
// server speaks none, or the other way round. Otherwise, and if that can't be found out, it returns nil.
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
	first, ok := firstResponseByte(ctx, plain, sendClientHello) // to which a server of HTTP answers
	if !ok {
		first, ok = firstResponseByte(ctx, plain, sendPing)
	}
	if ok && !isTLS(first) {
		return fmt.Errorf("%v: the server does not speak TLS: its address is %v", at, plain)
	}
	return nil
}

// isTLS tells whether a server that begins its answer with this byte speaks TLS: it is an alert or a handshake.
func isTLS(first byte) bool { return first == 21 || first == 22 }

// ping asks as a client of distcache does.
func sendPing(_ context.Context, c net.Conn) {
	_, _ = c.Write(wire.AppendMessage(nil, &wire.Message{UID: 1, Op: wire.OpHave}))
	_, _ = c.Read(make([]byte, 1))
}

// hello begins a handshake, which ends with the first bytes of the answer.
func sendClientHello(ctx context.Context, c net.Conn) {
	_ = tls.Client(c, &tls.Config{ServerName: "localhost"}).HandshakeContext(ctx)
}

// answer is the first byte that a server answers to what ask sends; false if it answers nothing.
func firstResponseByte(ctx context.Context, at wire.Address, send func(context.Context, net.Conn)) (first byte, ok bool) {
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

// peeked is a connection of which only the first byte is read.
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
