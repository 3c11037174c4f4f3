package entry

import (
	"encoding/binary"
	"fmt"
	"iter"
)

// A Reply is the encrypted result of a request that the leader has executed for a proxy or follower; see package
// forward. The Change operation with the request's writes carries it.
type Reply struct {
	Identity
	Data []byte
}

// MaxReplies is the maximum length of Op.Replies, in bytes.
const MaxReplies = 256 << 10

const replyIDSize = 20

// AppendReply appends the encoding of r to dst, the field Replies of an operation:
//
//	offset size field
//	0      20   origin, counter and waiting, as in an operation
//	20     4    data length
//	24     n    data
func AppendReply(dst []byte, r Reply) []byte {
	dst = binary.BigEndian.AppendUint64(dst, r.Origin)
	dst = binary.BigEndian.AppendUint64(dst, r.Counter)
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.Counter-r.Low))
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(r.Data))), r.Data...)
}

// Replies iterates over the field Replies of an operation that [NextOp] has accepted.
func Replies(b []byte) iter.Seq[Reply] {
	return func(yield func(Reply) bool) {
		for r, rest, ok := nextReply(b); ok && yield(r); {
			r, rest, ok = nextReply(rest)
		}
	}
}

func nextReply(b []byte) (r Reply, rest []byte, ok bool) {
	if len(b) < replyIDSize {
		return r, nil, false
	}
	r.Origin, r.Counter = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	r.Low = r.Counter - uint64(binary.BigEndian.Uint32(b[16:]))
	r.Data, rest, ok = cutSized(b[replyIDSize:])
	return r, rest, ok && r.Low <= r.Counter
}

// cutReplies validates the length and the replies at the start of b.
func cutReplies(b []byte) (replies, rest []byte, err error) {
	replies, rest, ok := cutSized(b)
	for left := replies; ok && len(left) > 0; {
		_, left, ok = nextReply(left)
	}
	if !ok || len(replies) > MaxReplies {
		return nil, nil, fmt.Errorf("%w: invalid list of replies", ErrFormat)
	}
	return replies, rest, nil
}

// cutSized decodes a length of 4 bytes, which must not be 0, and that much data.
func cutSized(b []byte) (data, rest []byte, ok bool) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, nil, false
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end:end], b[end:], end > 4
}
