package memcache

import (
	"errors"
	"io"

	"github.com/distcache/distcache/internal/core/serve"
)

// A session reads the requests of one connection.
type session struct {
	server  *Server
	conn    *serve.Conn
	parse   func(*session, []byte) (int, error) // takes a request of the connection's protocol; nil before the first byte
	current op                                  // of the request that is being taken

	searched   int      // text: so many bytes of what has arrived have no line end
	multiGet   multiGet // text: of a get, still to be taken
	skipBytes  int64    // bytes of a value that was refused, still to come
	expectCRLF bool     // text: a line's end must follow them
	closeErr   error    // the connection ends, and why
}

// Next implements [serve.Session].
func (s *session) Next(b []byte) (taken int, err error) {
	switch {
	case s.closeErr != nil:
		return 0, s.closeErr
	case s.skipBytes > 0:
		taken = int(min(int64(len(b)), s.skipBytes))
		s.skipBytes -= int64(taken)
		return taken, nil
	case s.expectCRLF && len(b) < 2:
		return 0, nil
	case s.expectCRLF:
		if s.expectCRLF = false; string(b[:2]) != "\r\n" {
			s.closeErr = errSize
			return 0, s.closeErr
		}
		return 2, nil
	}
	if s.parse == nil {
		switch c := b[0]; {
		case c == binaryRequest:
			s.parse = (*session).parseBinary
		case c == '*', c < ' ' && c != '\r' && c != '\n', c > '~': // it may never send the end of a line
			s.closeErr = wrongProtocolError(serve.DetectProtocol(b))
			return 0, s.closeErr
		default:
			s.parse = (*session).parseText
		}
	}
	taken, err = s.parse(s, b)
	if err == nil {
		err = s.closeErr
	}
	if err != nil {
		s.closeErr = err
		return 0, err
	}
	return taken, nil
}

// foreign is the error for a client that speaks another protocol.
func wrongProtocolError(other string) error {
	return serve.WrongProtocol("memcached's protocol", other)
}

// quit ends the connection when all requests are answered.
func (s *session) quit() { s.closeErr = io.EOF }

// words are an answer that does not depend on the store.
type staticReply string

// AppendAnswer implements [serve.Answer].
func (w staticReply) AppendAnswer(dst []byte) []byte { return append(dst, w...) }

var (
	errLine = errors.New("a line is too long")
	errSize = errors.New("a command was refused whose value has no size, or another one than the command says")
)
