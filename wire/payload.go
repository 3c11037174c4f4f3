package wire

import (
	"encoding/binary"
	"time"

	"github.com/distcache/distcache/internal/protocol/framing"
)

// CheckAdd validates the arguments of an ADD request, in the order that the protocol specifies. It returns
// TimeoutRange, IDRange, DataRange or nil.
func CheckAdd(id, data []byte, timeout time.Duration) error {
	switch {
	case timeout < 0 || timeout > MaxTimeout:
		return TimeoutRange
	case len(id) == 0 || len(id) > MaxID:
		return IDRange
	case len(data) == 0 || len(data) > MaxData:
		return DataRange
	}
	return nil
}

// AppendAdd appends the payload of an ADD request to dst, truncating timeout to milliseconds. The caller must have
// validated the arguments with [CheckAdd].
func AppendAdd(dst, id, data []byte, timeout time.Duration) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(timeout/time.Millisecond))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(id)))
	dst = append(dst, id...)
	return append(dst, data...)
}

// ParseAdd decodes and validates the payload of an ADD request. id and data alias payload. The error either
// matches [ErrCorrupt], after which the connection must be closed, or is a [Status] to send as the response.
func ParseAdd(payload []byte) (id, data []byte, timeout time.Duration, err error) {
	if id, data, timeout, err = splitAdd(payload); err == nil {
		err = CheckAdd(id, data, timeout)
	}
	if err != nil {
		return nil, nil, 0, err
	}
	return id, data, timeout, nil
}

// splitAdd is like [ParseAdd], but does not enforce the size limits of the ID and the data.
func splitAdd(payload []byte) (id, data []byte, timeout time.Duration, err error) {
	if len(payload) < framing.AddOverhead {
		return nil, nil, 0, framing.ErrShortAdd
	}
	timeout = time.Duration(binary.BigEndian.Uint32(payload)) * time.Millisecond
	if timeout > MaxTimeout {
		return nil, nil, 0, TimeoutRange
	}
	n := binary.BigEndian.Uint32(payload[4:])
	rest := payload[framing.AddOverhead:]
	if uint64(n) >= uint64(len(rest)) {
		return nil, nil, 0, Corrupt
	}
	return rest[:n], rest[n:], timeout, nil
}

// ParseStatus decodes the response to an ADD, REMOVE or HAVE, and returns nil for OK. It returns Disconnected for an
// empty payload, which the original C proxy sends when it has no server, and ErrCorrupt for more than one byte.
func ParseStatus(payload []byte) error {
	switch len(payload) {
	case 0:
		return Disconnected
	case 1:
		return Status(payload[0]).Err()
	}
	return ErrCorrupt
}

// ParseGet decodes the response to a GET. On success, data is payload itself.
//
// A payload that consists of the single byte NotOK or Disconnected is returned as that error. The protocol cannot
// distinguish such a status from one byte of session data. An empty payload is returned as Disconnected.
func ParseGet(payload []byte) (data []byte, err error) {
	switch {
	case len(payload) == 0:
		return nil, Disconnected
	case len(payload) == 1 && (Status(payload[0]) == NotOK || Status(payload[0]) == Disconnected):
		return nil, Status(payload[0])
	}
	return payload, nil
}
