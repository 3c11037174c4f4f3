package wire

import (
	"bufio"
	"errors"
	"io"
	"slices"

	"github.com/distcache/distcache/internal/protocol/framing"
)

// bufferSize is the size of a Reader's buffer, which holds one full frame or a burst of small frames.
const bufferSize = 4096

// A Reader reads messages from a connection. It validates each header field as soon as the field arrives, so that a
// peer speaking another protocol is rejected immediately. It allocates memory for a frame only after the whole frame
// has arrived, so a peer cannot force an allocation by announcing a length. A Reader is not safe for concurrent use.
type Reader struct {
	br    *bufio.Reader
	rules Rules
}

// NewReader returns a Reader that reads messages from r and validates them against rules.
func NewReader(r io.Reader, rules Rules) *Reader {
	return &Reader{br: bufio.NewReaderSize(r, bufferSize), rules: rules}
}

// Reset discards any buffered data and makes r read from src. The rules and the buffer are reused.
func (r *Reader) Reset(src io.Reader) { r.br.Reset(src) }

// Wait blocks until the first byte of the next message has arrived. It returns the connection's read error, which is
// io.EOF if the peer closed the connection between messages.
func (r *Reader) Wait() error {
	_, err := r.br.Peek(1)
	return err
}

// Read reads the next message into m. It appends the payload to m.Payload[:0], so passing the same Message again reuses
// its memory.
//
// An error that matches ErrCorrupt is a protocol violation. io.EOF means that the peer closed the connection between
// messages. Any other error comes from the connection.
func (r *Reader) Read(m *Message) error {
	m.Payload = m.Payload[:0]
	var h Header
	for prev := (*Header)(nil); !h.Last; prev = &h {
		var err error
		if h, err = r.header(prev, len(m.Payload)); err != nil {
			return err
		}
		data, err := r.br.Peek(h.Len)
		if err != nil {
			return truncated(err)
		}
		if len(m.Payload)+len(data) > cap(m.Payload) { // double the capacity, to avoid a copy per frame
			m.Payload = slices.Grow(m.Payload, max(len(data), len(m.Payload)))
		}
		m.Payload = append(m.Payload, data...)
		if _, err := r.br.Discard(h.Len); err != nil {
			return err
		}
	}
	m.Response = r.rules.Response
	m.UID = h.UID
	m.Op = h.Op
	return nil
}

// header reads one frame header, validating the bytes that have arrived before it waits for more. prev is the previous
// frame's header, or nil, and payload is the number of data bytes read so far in this message.
func (r *Reader) header(prev *Header, payload int) (Header, error) {
	for {
		n := min(r.br.Buffered(), framing.HeaderSize)
		b, _ := r.br.Peek(n)
		if _, err := r.rules.CheckHeader(b, prev, payload); err != nil {
			return Header{}, err
		}
		if n == framing.HeaderSize {
			h := ParseHeader(b)
			_, err := r.br.Discard(framing.HeaderSize)
			return h, err
		}
		if _, err := r.br.Peek(n + 1); err != nil {
			if prev == nil && n == 0 {
				return Header{}, err
			}
			return Header{}, truncated(err)
		}
	}
}

// Parse decodes the first message in b, the bytes received so far on a connection, into m. It returns the encoded
// length of the message, or 0 if the message is incomplete. An incomplete message is still validated.
//
// Parse modifies b: it joins the data of the message's frames in place, and m.Payload aliases b.
func (r Rules) Parse(m *Message, b []byte) (consumed int, err error) {
	var h Header
	payload := 0
	for prev := (*Header)(nil); !h.Last; prev = &h {
		next := b[consumed:min(consumed+framing.HeaderSize, len(b))]
		if _, err := r.CheckHeader(next, prev, payload); err != nil {
			return 0, err
		}
		if len(next) < framing.HeaderSize {
			return 0, nil
		}
		h = ParseHeader(next)
		payload += h.Len
		consumed += framing.HeaderSize + h.Len
		if consumed > len(b) {
			return 0, nil
		}
	}
	const frame = framing.HeaderSize + framing.MaxFrameData // size of every frame except the last
	for at := frame; at < consumed; at += frame {
		copy(b[framing.HeaderSize+at/frame*framing.MaxFrameData:], b[at+framing.HeaderSize:min(at+frame, consumed)])
	}
	*m = Message{r.Response, h.UID, h.Op, b[framing.HeaderSize : framing.HeaderSize+payload]}
	return consumed, nil
}

func truncated(err error) error {
	if errors.Is(err, io.EOF) {
		return framing.ErrTruncated
	}
	return err
}
