package fronttest

import (
	"bytes"
	"io"
	"net"
	"time"
)

// A scriptedConn is a fake connection for a server under test. Read returns prepared input, in pieces of a limited
// size. Write collects the server's output in a buffer.
type scriptedConn struct {
	net.Conn // nil: scriptedConn implements every method that the server calls
	in       []byte
	piece    int
	out      bytes.Buffer
}

// Answers feeds the given bytes to the server s as if a client had sent them and then disconnected. It returns the
// server's responses. The last argument limits how many bytes the server receives per read.
func Answers(s interface{ ServeConn(net.Conn) error }, in []byte, piece int) []byte {
	c := &scriptedConn{in: in, piece: piece}
	_ = s.ServeConn(c) // the error is nil unless the server has been closed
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
