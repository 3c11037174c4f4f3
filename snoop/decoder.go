package snoop

import (
	"fmt"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire"
)

// tlsHandshake is the first byte that a TLS client sends (the handshake record type).
const tlsHandshake = 0x16

// A message is a complete request or response, reassembled from its frames.
type message struct {
	wire.Header // Header is the frame header of the message's last frame.
	// payload is the start of the message's payload; see decoder.takeData. It is valid until the next call to
	// decoder.feed.
	payload []byte
	size    int // size is the length of the full payload.
	// start and end are the message's byte offsets in the stream. end is exclusive.
	start, end int64
}

// A fault is a protocol violation and its position in the stream.
type fault struct {
	offset int64 // offset is the position of the offending byte in its direction of the connection.
	rule   error // rule is the error that describes the protocol violation. It matches wire.ErrCorrupt.
}

// A decoder incrementally parses one direction of a connection into messages. It accepts input in chunks of any size.
// After the first protocol violation it only counts bytes, because the rest of the stream cannot be trusted.
type decoder struct {
	rules wire.Rules
	keep  int // keep is how many leading bytes of each message payload to retain.

	fault  *fault // fault is the first protocol violation, or nil.
	offset int64  // offset is the stream position of the next input byte.

	header [framing.HeaderSize]byte // header buffers the header of the current frame.
	have   int                      // have is how many bytes of the current frame header have arrived.
	left   int                      // left is the number of data bytes still missing from the current frame.
	// before points to the header of the previous frame of the message being decoded. It is nil while the first frame
	// is being decoded.
	before *wire.Header
	msg    message // msg is the message being assembled.
}

func newDecoder(rules wire.Rules, keep int) *decoder {
	return &decoder{rules: rules, keep: keep}
}

// feed decodes p, the next bytes of the stream, and passes each completed message to the callback. If the callback
// returns an error, feed records that error as a protocol violation and stops decoding.
func (d *decoder) feed(p []byte, found func(*message) error) {
	for len(p) > 0 && d.fault == nil {
		if d.have < framing.HeaderSize {
			p = p[d.takeHeader(p):]
			if d.have < framing.HeaderSize || d.fault != nil {
				break
			}
		}
		n := min(d.left, len(p))
		d.takeData(p[:n])
		p = p[n:]
		if d.left == 0 {
			d.endFrame(found)
		}
	}
	if d.fault != nil {
		d.offset += int64(len(p))
	}
}

// end signals the end of the stream. An incomplete message is recorded as a protocol violation.
func (d *decoder) end() {
	if d.fault == nil && d.offset > d.msg.start {
		d.fail(d.offset, framing.ErrTruncated)
	}
}

// broken returns the header of the frame that violated the protocol, up to and including the offending byte.
func (d *decoder) broken() []byte { return d.header[:d.have] }

// lost returns the number of bytes that were not decoded because of a protocol violation.
func (d *decoder) lost() int64 {
	if d.fault == nil {
		return 0
	}
	return d.offset - d.msg.start
}

func (d *decoder) fail(at int64, rule error) { d.fault = &fault{at, rule} }

// takeHeader consumes frame header bytes from p, stopping at a protocol violation, and returns how many bytes it
// consumed.
func (d *decoder) takeHeader(p []byte) int {
	n := copy(d.header[d.have:], p)
	at, rule := d.rules.CheckHeader(d.header[:d.have+n], d.before, d.msg.size)
	if rule != nil {
		n = at - d.have
		if d.offset == 0 && n == 0 && p[0] == tlsHandshake {
			rule = fmt.Errorf("this is TLS traffic, which is encrypted and cannot be decoded: %w", rule)
		}
		d.fail(d.offset+int64(n), rule)
		d.have++ // keep the invalid header byte, so that it can be shown in the output
	}
	d.offset += int64(n)
	d.have += n
	if rule == nil && d.have == framing.HeaderSize {
		d.msg.Header = wire.ParseHeader(d.header[:])
		d.left = d.msg.Len
	}
	return n
}

// takeData adds frame data p to the current message, retaining at most d.keep payload bytes. It retains a whole
// EXECUTE request, because the keys of its commands lie between their values.
func (d *decoder) takeData(p []byte) {
	d.left -= len(p)
	d.offset += int64(len(p))
	d.msg.size += len(p)
	rest := d.msg.retain(p, d.keep)
	if len(rest) > 0 && d.msg.isExecute() {
		d.msg.retain(rest, codec.OnceOverhead+forward.MaxRequestBytes)
	}
}

// retain appends p to m.payload until the payload has limit bytes, and returns the rest of p.
func (m *message) retain(p []byte, limit int) (rest []byte) {
	n := min(len(p), max(0, limit-len(m.payload)))
	m.payload = append(m.payload, p[:n]...)
	return p[n:]
}

// endFrame finishes decoding the current frame. If the frame completes a message, endFrame passes the message to the
// callback.
func (d *decoder) endFrame(found func(*message) error) {
	if !d.msg.Last {
		d.have, d.before = 0, &d.msg.Header
		return
	}
	d.msg.end = d.offset
	if rule := found(&d.msg); rule != nil {
		d.fail(d.msg.start, rule)
		return
	}
	d.have, d.before = 0, nil
	if len(d.msg.payload) > d.keep { // An idle connection must not hold the buffer of a large EXECUTE request.
		d.msg.payload = nil
	}
	d.msg = message{payload: d.msg.payload[:0], start: d.offset}
}
