package codec

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
)

// The basic operations of ClassState, which work on records. A record is a key-value entry with client-defined flags, a
// version and an optional expiry. Records and sessions are in separate namespaces.
//
//	op     request                                                         response
//	LOAD   u8 mode (0 without the value, 1 with it), key                   status; if OK: u64 version, u64 TTL in ms
//	                                                                       (2^64-1: no expiry), u32 flags, value
//	STORE  u8 condition, u64 version, u64 timeout in ms (0: no expiry),    status; if OK: u64 version
//	       u32 flags, u8 key length, key, value
//	ERASE  u8 condition, u64 version, key                                  status
//	CLEAR  empty                                                           status
//
// If bit 0x80 of its condition byte is set, a STORE keeps the record's current expiry. The timeout field should then
// hold the approximate remaining TTL.
//
// See [OpRead], [OpRegister] and [OpWatch] for the extended operations.
const (
	OpLoad wire.Op = wire.Op(wire.ClassState)<<8 + iota
	OpStore
	OpErase
	OpClear

	// StateOps is the number of record operations (ClassState) before [OpRead].
	StateOps = 4
	// StateOpsWatch is the number of record operations (ClassState) up to [OpWatch]. Only proxies send later ones.
	StateOpsWatch = 11
)

// StateOverhead is the maximum number of bytes that a LOAD or STORE payload contains besides the value.
const StateOverhead = 22 + wire.MaxKey

// keepExpiryBit encodes Record.KeepExpiry in the first byte of a STORE request or of a Part.
const keepExpiryBit = 0x80

// CheckKey returns IDRange if key is empty or longer than MaxKey.
func CheckKey(key []byte) error {
	if len(key) == 0 || len(key) > wire.MaxKey {
		return wire.IDRange
	}
	return nil
}

// CheckStore validates the arguments of a STORE request, whose value is limited to MaxValue. It returns IDRange,
// TimeoutRange, DataRange or nil.
func CheckStore(key []byte, r *wire.Record) error {
	if len(r.Value) > wire.MaxValue {
		return wire.DataRange
	}
	return CheckRecord(key, r)
}

// CheckRecord validates a record and its key, allowing values of up to MaxLongValue bytes. It returns IDRange,
// TimeoutRange, DataRange or nil.
func CheckRecord(key []byte, r *wire.Record) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	return checkValue(r)
}

// checkValue validates the TTL and the size of r. It returns TimeoutRange, DataRange or nil.
func checkValue(r *wire.Record) error {
	switch {
	case r.Timeout < 0 || r.Timeout > wire.MaxRecordTimeout:
		return wire.TimeoutRange
	case len(r.Value) > wire.MaxLongValue:
		return wire.DataRange
	}
	return nil
}

// noExpiry is the TTL that a response carries for a record that never expires.
const noExpiry = math.MaxUint64

// AppendLoad appends the payload of a LOAD request to dst. If value is false, the request asks only for the record's
// metadata.
func AppendLoad(dst, key []byte, value bool) []byte {
	return append(append(dst, framing.BoolByte(value)), key...)
}

// ParseLoad decodes the payload of a LOAD request. value reports whether the client wants the record's value.
func ParseLoad(b []byte) (key []byte, value bool, err error) {
	if len(b) < 1 || b[0] > 1 {
		return nil, false, framing.ErrState
	}
	return b[1:], b[0] == 1, CheckKey(b[1:])
}

// AppendStore appends the payload of a STORE request to dst, except for the value, which the caller appends next. The
// caller must have validated the arguments with [CheckStore].
func AppendStore(dst, key []byte, r *wire.Record, c wire.Condition) []byte {
	at := len(dst)
	dst = appendCondition(dst, c)
	if r.KeepExpiry {
		dst[at] |= keepExpiryBit
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64((r.Timeout+time.Millisecond-1)/time.Millisecond))
	dst = binary.BigEndian.AppendUint32(dst, r.Flags)
	return append(append(dst, byte(len(key))), key...)
}

// ParseStore decodes the payload of a STORE request. The key and the value alias b. The error either matches ErrCorrupt
// or is a [wire.Status] to send as the response.
func ParseStore(b []byte) (key []byte, r wire.Record, c wire.Condition, err error) {
	const fixed = 8 + 4 + 1
	if len(b) > 0 {
		r.KeepExpiry = b[0]&keepExpiryBit != 0
	}
	if c, b, err = parseCondition(b, keepExpiryBit); err != nil {
		return nil, r, c, err
	}
	if len(b) < fixed || len(b) < fixed+int(b[fixed-1]) {
		return nil, r, c, framing.ErrState
	}
	ms := binary.BigEndian.Uint64(b)
	r.Flags = binary.BigEndian.Uint32(b[8:])
	n := int(b[fixed-1])
	key, r.Value = b[fixed:fixed+n:fixed+n], b[fixed+n:]
	if ms > uint64(wire.MaxRecordTimeout/time.Millisecond) {
		return nil, r, c, wire.TimeoutRange
	}
	r.Timeout = time.Duration(ms) * time.Millisecond
	return key, r, c, cmp.Or(CheckStore(key, &r), c.Validate())
}

// AppendErase appends the payload of an ERASE request.
func AppendErase(dst, key []byte, c wire.Condition) []byte {
	return append(appendCondition(dst, c), key...)
}

// ParseErase decodes the payload of an ERASE request.
func ParseErase(b []byte) (key []byte, c wire.Condition, err error) {
	if c, b, err = parseCondition(b, 0); err != nil {
		return nil, c, err
	}
	return b, c, cmp.Or(CheckKey(b), c.Validate())
}

func appendCondition(dst []byte, c wire.Condition) []byte {
	return binary.BigEndian.AppendUint64(append(dst, byte(c.If)), c.Version)
}

// parseCondition decodes the condition at the start of b and returns the remaining bytes. ignoreBits is a mask of the
// bits in b[0] that are unrelated flags.
func parseCondition(b []byte, ignoreBits byte) (c wire.Condition, rest []byte, err error) {
	if len(b) < 9 || wire.If(b[0]&^ignoreBits) > wire.IfVersion {
		return c, nil, framing.ErrState
	}
	return wire.Condition{If: wire.If(b[0] &^ ignoreBits), Version: binary.BigEndian.Uint64(b[1:])}, b[9:], nil
}

// AppendLoaded appends the payload of a successful LOAD response to dst, except for the value, which the caller appends
// next.
func AppendLoaded(dst []byte, r *wire.Record) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, byte(wire.OK)), r.Version)
	dst = binary.BigEndian.AppendUint64(dst, encodeTTL(r.Timeout))
	return binary.BigEndian.AppendUint32(dst, r.Flags)
}

// ParseLoaded decodes the response to a LOAD request. The record's value aliases b.
func ParseLoaded(b []byte) (r wire.Record, err error) {
	const fixed = 8 + 8 + 4
	if b, err = splitStatus(b); err != nil {
		return r, err
	}
	if len(b) < fixed {
		return r, wire.ErrCorrupt
	}
	r.Version = binary.BigEndian.Uint64(b)
	r.Timeout = decodeTTL(binary.BigEndian.Uint64(b[8:]))
	r.Flags = binary.BigEndian.Uint32(b[16:])
	r.Value = b[fixed:]
	return r, nil
}

// AppendStored appends the payload of a successful STORE response to dst.
func AppendStored(dst []byte, version uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, byte(wire.OK)), version)
}

// ParseStored decodes the response to a STORE request and returns the record's new version.
func ParseStored(b []byte) (version uint64, err error) {
	if b, err = splitStatus(b); err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, wire.ErrCorrupt
	}
	return binary.BigEndian.Uint64(b), nil
}

// splitStatus splits a response payload into its status byte, returned as an error, and the remaining bytes. An empty
// payload means Disconnected.
func splitStatus(b []byte) (rest []byte, err error) {
	if len(b) == 0 {
		return nil, wire.Disconnected
	}
	return b[1:], wire.Status(b[0]).Err()
}
