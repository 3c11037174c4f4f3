package framing

import (
	"encoding/binary"
	"slices"
)

// An Envelope holds the header fields that all frames of a message share. See wire.Message.
type Envelope struct {
	Response bool
	UID      uint32
	Op       uint16
}

// Append appends the frames of a message to dst. Its payload is head followed by rest, which saves the caller from
// copying a large value in order to prepend a few bytes.
func Append(dst []byte, e Envelope, head, rest []byte) []byte {
	dst = slices.Grow(dst, Size(len(head)+len(rest)))
	for {
		n := min(len(head)+len(rest), MaxFrameData)
		last := n == len(head)+len(rest)
		dst = appendHeader(dst, e, n, last)
		h := min(n, len(head))
		dst = append(append(dst, head[:h]...), rest[:n-h]...)
		if last {
			return dst
		}
		head, rest = head[h:], rest[n-h:]
	}
}

func appendHeader(dst []byte, e Envelope, n int, complete bool) []byte {
	dst = binary.BigEndian.AppendUint32(dst, Version<<16|PatchLevel)
	dst = append(dst, BoolByte(e.Response))
	dst = binary.BigEndian.AppendUint32(dst, e.UID)
	dst = append(dst, byte(e.Op>>8), byte(e.Op), BoolByte(complete))
	return binary.BigEndian.AppendUint16(dst, uint16(n))
}

// BoolByte returns the protocol's encoding of b: 1 or 0.
func BoolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}
