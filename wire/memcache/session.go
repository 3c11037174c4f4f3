package memcache

import (
	"errors"
	"io"

	"github.com/distcache/distcache/internal/core/serve"
)

// A session reads the requests of one connection.
type session struct {
	s    *Server
	conn *serve.Conn
	take func(*session, []byte) (int, error) // takes a request of the connection's protocol; nil before the first byte
	now  op                                  // of the request that is being taken

	searched int   // text: so many bytes of what has arrived have no line end
	keys     keys  // text: of a get, still to be taken
	unwanted int64 // bytes of a value that was refused, still to come
	lineEnd  bool  // text: a line's end must follow them
	ended    error // the connection ends, and why
}

// Next implements [serve.Session].
func (n *session) Next(b []byte) (taken int, err error) {
	switch {
	case n.ended != nil:
		return 0, n.ended
	case n.unwanted > 0:
		taken = int(min(int64(len(b)), n.unwanted))
		n.unwanted -= int64(taken)
		return taken, nil
	case n.lineEnd && len(b) < 2:
		return 0, nil
	case n.lineEnd:
		if n.lineEnd = false; string(b[:2]) != "\r\n" {
			n.ended = errSize
			return 0, n.ended
		}
		return 2, nil
	}
	if n.take == nil {
		switch c := b[0]; {
		case c == binaryRequest:
			n.take = (*session).takeBinary
		case c == '*', c < ' ' && c != '\r' && c != '\n', c > '~': // it may never send the end of a line
			n.ended = foreign(serve.DetectProtocol(b))
			return 0, n.ended
		default:
			n.take = (*session).takeText
		}
	}
	taken, err = n.take(n, b)
	if err == nil {
		err = n.ended
	}
	if err != nil {
		n.ended = err
		return 0, err
	}
	return taken, nil
}

// foreign is the error for a client that speaks another protocol.
func foreign(other string) error { return serve.WrongProtocol("memcached's protocol", other) }

// quit ends the connection when all requests are answered.
func (n *session) quit() { n.ended = io.EOF }

// words are an answer that does not depend on the store.
type words string

// AppendAnswer implements [serve.Answer].
func (w words) AppendAnswer(dst []byte) []byte { return append(dst, w...) }

var (
	errLine = errors.New("a line is too long")
	errSize = errors.New("a command was refused whose value has no size, or another one than the command says")
)
