package wire

import (
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/internal/base/framing"
)

// A Message is a complete request or response, which may span several frames.
type Message struct {
	Response bool
	UID      uint32
	Op       Op
	Payload  []byte
}

// AppendMessage appends the frames of m to dst and returns the extended slice. It does not check the payload size; the
// caller must stay within the peer's limit, which is MaxPayload for session operations.
func AppendMessage(dst []byte, m *Message) []byte { return AppendParts(dst, m, nil) }

// AppendParts is like [AppendMessage], but the payload is head followed by m.Payload. It saves the caller from copying
// a large value in order to prepend a few bytes.
func AppendParts(dst []byte, m *Message, head []byte) []byte {
	rest := m.Payload
	dst = slices.Grow(dst, framing.Size(len(head)+len(rest)))
	for {
		n := min(len(head)+len(rest), framing.MaxFrameData)
		last := n == len(head)+len(rest)
		dst = appendHeader(dst, m, n, last)
		h := min(n, len(head))
		dst = append(append(dst, head[:h]...), rest[:n-h]...)
		if last {
			return dst
		}
		head, rest = head[h:], rest[n-h:]
	}
}

func appendHeader(dst []byte, m *Message, n int, complete bool) []byte {
	dst = binary.BigEndian.AppendUint32(dst, framing.Version<<16|framing.PatchLevel)
	dst = append(dst, boolByte(m.Response))
	dst = binary.BigEndian.AppendUint32(dst, m.UID)
	dst = append(dst, byte(m.Op>>8), byte(m.Op), boolByte(complete))
	return binary.BigEndian.AppendUint16(dst, uint16(n))
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
