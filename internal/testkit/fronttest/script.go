package fronttest

import (
	"bytes"
	"io"
	"net"
	"time"
)

// A script is the server's side of a connection on which a client sends what is in it, a piece at a time.
type scriptedConn struct {
	net.Conn // nil: the server uses no more than is here
	in       []byte
	piece    int
	out      bytes.Buffer
}

// Answers is what a server answers to a client that sends in, in pieces of that size, and nothing more.
func Answers(s interface{ ServeConn(net.Conn) error }, in []byte, piece int) []byte {
	c := &scriptedConn{in: in, piece: piece}
	_ = s.ServeConn(c) // nil while the server is open
	return c.out.Bytes()
}

func (s *scriptedConn) Read(b []byte) (int, error) {
	if len(s.in) == 0 {
		return 0, io.EOF
	}
	n := copy(b, s.in[:min(len(s.in), s.piece)])
	s.in = s.in[n:]
	return n, nil
}

func (s *scriptedConn) Write(b []byte) (int, error)      { return s.out.Write(b) }
func (s *scriptedConn) Close() error                     { return nil }
func (s *scriptedConn) LocalAddr() net.Addr              { return &net.UnixAddr{Name: "script", Net: "unix"} }
func (s *scriptedConn) RemoteAddr() net.Addr             { return s.LocalAddr() }
func (s *scriptedConn) SetDeadline(time.Time) error      { return nil }
func (s *scriptedConn) SetReadDeadline(time.Time) error  { return nil }
func (s *scriptedConn) SetWriteDeadline(time.Time) error { return nil }
