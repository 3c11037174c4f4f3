package wire

import (
	"encoding/binary"

	"github.com/distcache/distcache/internal/protocol/framing"
)

// Rules specifies which messages are valid in one direction of a connection. Most programs need only [Requests] or
// [Responses].
type Rules struct {
	Response   bool  // whether the messages are responses rather than requests
	Class      Class // the class of operations that is allowed on the connection
	Ops        int   // number of operations in the allowed class; they are numbered from 0
	MaxPayload int   // maximum payload size in bytes of a message in the allowed class
	State      bool  // whether operations on Redis and memcached keys (ClassState) are also allowed
	// Later makes unknown operation numbers valid, because a newer client may send them. The server can then respond
	// UnknownRequest instead of closing the connection. This field does not affect the session operations (ClassUser),
	// because that set is fixed.
	Later bool
}

// Requests and Responses are the rules of the standard session protocol: Requests for the messages that a server
// receives, and Responses for the messages that a client receives.
var (
	Requests  = Rules{Response: false, Class: ClassUser, Ops: int(OpHave) + 1, MaxPayload: MaxPayload}
	Responses = Rules{Response: true, Class: ClassUser, Ops: int(OpHave) + 1, MaxPayload: MaxPayload}
)

// Check returns an error if a message with operation op and a payload of the given size in bytes would violate r.
func (r *Rules) Check(op Op, payload int) error {
	ops, maxPayload, known := r.bounds(op)
	switch {
	case !known:
		return framing.ErrClass
	case int(op&0xff) >= ops:
		return framing.ErrOperation
	case payload > maxPayload:
		return framing.ErrTooLong
	}
	return nil
}

// A Header holds the fields of a frame header that vary between the frames of a connection.
type Header struct {
	UID  uint32
	Op   Op
	Last bool // the "complete" field: whether this is the last frame of its message
	Len  int  // length of the frame's data, in bytes
}

// WithState returns a copy of r that also allows the record operations (ClassState).
func (r Rules) WithState() Rules {
	r.State = true
	return r
}

// bounds returns the limits that the rules r set for the operation op: the number of operations in op's class, and op's
// maximum payload size in bytes. The result known is false if r does not allow op's class.
func (r *Rules) bounds(op Op) (ops, payload int, known bool) {
	c := op.Class()
	switch {
	case c == r.Class:
		ops = r.Ops
		payload = r.MaxPayload
		known = true
	case c == ClassState && r.State:
		ops = len(opNames[ClassState])
		payload = framing.MaxStatePayload
		known = true
		if op >= opRead {
			payload = framing.MaxLaterPayload
		}
	}
	if known && r.Later && c != ClassUser {
		ops = 1 << 8
	}
	return ops, payload, known
}

// ParseHeader decodes a complete frame header. The caller must have validated b with [Rules.CheckHeader].
func ParseHeader(b []byte) Header {
	return Header{
		UID:  binary.BigEndian.Uint32(b[5:]),
		Op:   Op(binary.BigEndian.Uint16(b[9:])),
		Last: b[11] == 1,
		Len:  int(binary.BigEndian.Uint16(b[12:framing.HeaderSize])),
	}
}

// CheckHeader validates the frame header b, which may still be incomplete. It returns the first protocol violation and
// its byte offset in b.
//
// prev is the header of the previous frame of the same message, or nil for the first frame. payload is the number of
// data bytes in the message's previous frames.
func (r Rules) CheckHeader(b []byte, prev *Header, payload int) (at int, err error) {
	n := len(b)
	if n == 0 {
		return 0, nil
	}
	switch {
	case b[0] != framing.Version>>8:
		return 0, framing.ErrVersion
	case n > 1 && b[1] != framing.Version&0xff:
		return 1, framing.ErrVersion
	case n > 4 && b[4] != framing.BoolByte(r.Response):
		return 4, framing.ErrDirection
	}
	if at := uidMismatchOffset(b, prev); at > 0 {
		return at, framing.ErrMixed
	}
	if n <= 9 {
		return 0, nil
	}
	op := Class(b[9]).Op(0)
	if n > 10 {
		op |= Op(b[10])
	}
	ops, maxPayload, known := r.bounds(op)
	switch {
	case !known:
		return 9, framing.ErrClass
	case prev != nil && Class(b[9]) != prev.Op.Class():
		return 9, framing.ErrMixed
	case n > 10 && int(b[10]) >= ops:
		return 10, framing.ErrOperation
	case n > 10 && prev != nil && b[10] != byte(prev.Op):
		return 10, framing.ErrMixed
	}
	return checkLength(b, maxPayload-payload)
}

// uidMismatchOffset compares the request UID in the header b with the UID of the previous frame, prev. It returns the
// offset in b of the first byte that differs, or 0 if no byte differs or prev is nil. b may be incomplete.
func uidMismatchOffset(b []byte, prev *Header) int {
	if prev == nil {
		return 0
	}
	for i := 5; i < min(len(b), 9); i++ {
		if b[i] != byte(prev.UID>>(8*(8-i))) {
			return i
		}
	}
	return 0
}

// checkLength validates the length field ("data_len") and the final-frame flag ("complete") of the frame header b. The
// parameter remaining is how many more payload bytes the message may carry. Only the final frame may use up all of
// them.
func checkLength(b []byte, remaining int) (at int, err error) {
	n := len(b)
	if n <= 11 {
		return 0, nil
	}
	complete := b[11] == 1
	switch {
	case b[11] > 1:
		return 11, framing.ErrComplete
	case !complete && remaining <= framing.MaxFrameData:
		return 11, framing.ErrTooLong
	case n > 12 && b[12] > framing.MaxFrameData>>8:
		return 12, framing.ErrFrameLen
	case n > 12 && !complete && b[12] != framing.MaxFrameData>>8:
		return 12, framing.ErrShort
	case n > 13 && b[12] == framing.MaxFrameData>>8 && b[13] > framing.MaxFrameData&0xff:
		return 13, framing.ErrFrameLen
	case n > 13 && int(binary.BigEndian.Uint16(b[12:])) > remaining:
		return 13, framing.ErrTooLong
	}
	return 0, nil
}
