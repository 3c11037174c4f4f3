package codec

import (
	"encoding/binary"

	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
)

// REGISTER and ONCE make writes safe to retry. A client that loses its connection does not know whether its last writes
// took effect. If it wrapped each write in a ONCE with a request ID (an [wire.Identity]), it can resend the write to
// any server of the cluster. The cluster executes the write at most once and repeats the original response. This is the
// client session mechanism of the Raft thesis, section 6.3.
//
//	op        request                                                 response
//	REGISTER  empty                                                   status; if OK: u64 client ID
//	ONCE      u64 client ID, u64 sequence number, u32 sequence        the response of the write,
//	          number minus the lowest one still in flight,            or UnknownClient
//	          u16 op_class and operation of the write, its payload
//
// A server without durable storage refuses REGISTER.
const (
	OpRegister = wire.Op(wire.ClassState)<<8 + 8
	OpOnce     = wire.Op(wire.ClassState)<<8 + 9
)

// OnceOverhead is the number of bytes in a ONCE payload that precede the payload of the wrapped write.
const OnceOverhead = 8 + 8 + 4 + 2

// AppendOnce appends the fixed part of a ONCE payload to dst. The caller then appends the payload of the wrapped write.
func AppendOnce(dst []byte, id wire.Identity, write wire.Op) []byte {
	dst = binary.BigEndian.AppendUint64(dst, id.Client)
	dst = binary.BigEndian.AppendUint64(dst, id.Number)
	dst = binary.BigEndian.AppendUint32(dst, uint32(id.Number-id.Lowest))
	return binary.BigEndian.AppendUint16(dst, uint16(write))
}

// ParseOnce decodes the payload of a ONCE request into the request ID and the wrapped write. The returned payload
// aliases b.
func ParseOnce(b []byte) (id wire.Identity, write wire.Op, payload []byte, err error) {
	if len(b) < OnceOverhead {
		return id, 0, nil, framing.ErrState
	}
	id.Client, id.Number = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	before := uint64(binary.BigEndian.Uint32(b[16:]))
	if id.Client == 0 || before >= id.Number {
		return wire.Identity{}, 0, nil, framing.ErrState
	}
	id.Lowest = id.Number - before
	return id, wire.Op(binary.BigEndian.Uint16(b[20:])), b[OnceOverhead:], nil
}

// ParseRegistered decodes the response to a REGISTER request and returns the new client ID.
func ParseRegistered(b []byte) (client uint64, err error) { return ParseStored(b) }
