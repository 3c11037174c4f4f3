package wire

import (
	"encoding/binary"
	"math"
	"time"
)

// The operations of ClassState. A record has a key, a value, flags that mean something to its clients only, a version,
// and an expiry or none. Records and sessions are different namespaces: neither sees the other.
//
//	op     request                                                         response
//	LOAD   u8 what (0 without the value, 1 with it), key                   status; if OK: u64 version, u64 ms left
//	                                                                       (2^64-1: no expiry), u32 flags, value
//	STORE  u8 condition, u64 version, u64 timeout in ms (0: no expiry),    status; if OK: u64 version
//	       u32 flags, u8 key length, key, value
//	ERASE  u8 condition, u64 version, key                                  status
//	CLEAR  nothing                                                         status
//
// The operations in keyspace.go and once.go came later.
//
// With the bit 128 in its condition a STORE leaves the expiry as it was; then the timeout is about what is left.
const (
	OpLoad Op = Op(ClassState)<<8 + iota
	OpStore
	OpErase
	OpClear

	// StateOps is the number of operations that the first release has.
	StateOps = 4
	// StateOpsNow is the number of all operations.
	StateOpsNow = 10
)

// Sizes of records, in bytes.
const (
	MaxKey          = 250     // of a key; the least is 1
	MaxValue        = 1 << 20 // of a value; there may be none
	MaxStatePayload = 513 * MaxFrameData

	// StateOverhead is the most that a payload carries besides a value.
	StateOverhead = 22 + MaxKey
)

// MaxRecordTimeout is the longest timeout of a record: a hundred years.
const MaxRecordTimeout = 100 * 365 * 24 * time.Hour

// An If is the kind of a [Condition].
type If uint8

// The kinds of condition.
const (
	Always    If = 0
	IfAbsent  If = 1 // otherwise MatchingSession
	IfPresent If = 2 // otherwise NotOK
	IfVersion If = 3 // otherwise NotOK if there is no record, else OtherVersion
)

// A Condition says when a STORE or an ERASE takes place. The zero value is: always. An ERASE of a record that is not
// there is NotOK in any case.
type Condition struct {
	If      If
	Version uint64 // with IfVersion
}

// Check tells whether the condition holds for a record that is there, with this version: nil, MatchingSession or
// OtherVersion.
func (c Condition) Check(version uint64) error {
	switch {
	case c.If == IfAbsent:
		return MatchingSession
	case c.If == IfVersion && c.Version != version:
		return OtherVersion
	}
	return nil
}

// A Record is shared state under a key.
//
// The Flags of a string belong to the client. The Flags of a stream count the bytes that consumer groups have ever
// added to its value, modulo 2^32. A store with a nearly full disk does not count an increase of that number as growth,
// so that consumers can still read the stream.
type Record struct {
	Value   []byte
	Flags   uint32        // see above
	Timeout time.Duration // until the record expires; 0: never
	Version uint64        // never used twice, greater with each change; a STORE ignores it
	Type    Type          // of the value

	// KeepExpiry has a STORE that replaces a record leave the expiry as it was, to the millisecond. Timeout is then
	// about what is left.
	KeepExpiry bool
	// LeftOut says that a READ of several records has left out the value, since all had too many bytes. It can be read
	// by itself.
	LeftOut bool
}

// keepExpiry is the bit for KeepExpiry in a STORE's condition.
const keepExpiryBit = 0x80

// CheckKey returns IDRange for a key that no record can have.
func CheckKey(key []byte) error {
	if len(key) == 0 || len(key) > MaxKey {
		return IDRange
	}
	return nil
}

// CheckStore returns IDRange, TimeoutRange or DataRange for a record that no STORE can have.
func CheckStore(key []byte, r *Record) error {
	if len(r.Value) > MaxValue {
		return DataRange
	}
	return CheckRecord(key, r)
}

// CheckRecord returns IDRange, TimeoutRange or DataRange for a record that can't be stored.
func CheckRecord(key []byte, r *Record) error {
	switch {
	case len(key) == 0 || len(key) > MaxKey:
		return IDRange
	case r.Timeout < 0 || r.Timeout > MaxRecordTimeout:
		return TimeoutRange
	case len(r.Value) > MaxLongValue:
		return DataRange
	}
	return nil
}

// noExpiry is what a LOAD answers for the time left of a record that does not expire.
const noExpiry = math.MaxUint64

// AppendLoad appends the payload of a LOAD request.
func AppendLoad(dst, key []byte, value bool) []byte {
	return append(append(dst, boolByte(value)), key...)
}

// ParseLoad reads the payload of a LOAD request.
func ParseLoad(b []byte) (key []byte, value bool, err error) {
	if len(b) < 1 || b[0] > 1 {
		return nil, false, ErrState
	}
	return b[1:], b[0] == 1, CheckKey(b[1:])
}

// AppendStore appends the payload of a STORE request without the value, which is its end. The caller has checked the
// ranges.
func AppendStore(dst, key []byte, r *Record, c Condition) []byte {
	at := len(dst)
	dst = appendCondition(dst, c)
	if r.KeepExpiry {
		dst[at] |= keepExpiryBit
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64((r.Timeout+time.Millisecond-1)/time.Millisecond))
	dst = binary.BigEndian.AppendUint32(dst, r.Flags)
	return append(append(dst, byte(len(key))), key...)
}

// ParseStore reads the payload of a STORE request; the key and the value are parts of it. An error is corruption, or
// the status to answer.
func ParseStore(b []byte) (key []byte, r Record, c Condition, err error) {
	const fixed = 8 + 4 + 1
	if len(b) > 0 {
		r.KeepExpiry = b[0]&keepExpiryBit != 0
	}
	if c, b, err = parseCondition(b, keepExpiryBit); err != nil {
		return nil, r, c, err
	}
	if len(b) < fixed || len(b) < fixed+int(b[fixed-1]) {
		return nil, r, c, ErrState
	}
	ms := binary.BigEndian.Uint64(b)
	r.Flags = binary.BigEndian.Uint32(b[8:])
	n := int(b[fixed-1])
	key, r.Value = b[fixed:fixed+n:fixed+n], b[fixed+n:]
	if ms > uint64(MaxRecordTimeout/time.Millisecond) {
		return nil, r, c, TimeoutRange
	}
	r.Timeout = time.Duration(ms) * time.Millisecond
	return key, r, c, CheckStore(key, &r)
}

// AppendErase appends the payload of an ERASE request.
func AppendErase(dst, key []byte, c Condition) []byte { return append(appendCondition(dst, c), key...) }

// ParseErase reads the payload of an ERASE request.
func ParseErase(b []byte) (key []byte, c Condition, err error) {
	if c, b, err = parseCondition(b, 0); err != nil {
		return nil, c, err
	}
	return b, c, CheckKey(b)
}

func appendCondition(dst []byte, c Condition) []byte {
	return binary.BigEndian.AppendUint64(append(dst, byte(c.If)), c.Version)
}

// parseCondition reads a condition, in whose first byte some bits mean something else.
func parseCondition(b []byte, ignoreBits byte) (c Condition, rest []byte, err error) {
	if len(b) < 9 || If(b[0]&^ignoreBits) > IfVersion {
		return c, nil, ErrState
	}
	return Condition{If(b[0] &^ ignoreBits), binary.BigEndian.Uint64(b[1:])}, b[9:], nil
}

// AppendLoaded appends the payload of the answer to a LOAD that found a record, without the value, which is its end.
func AppendLoaded(dst []byte, r *Record) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, byte(OK)), r.Version)
	dst = binary.BigEndian.AppendUint64(dst, encodeTTL(r.Timeout))
	return binary.BigEndian.AppendUint32(dst, r.Flags)
}

// ParseLoaded reads the answer to a LOAD; the record's value is a part of it.
func ParseLoaded(b []byte) (r Record, err error) {
	const fixed = 8 + 8 + 4
	if b, err = splitStatus(b); err != nil {
		return r, err
	}
	if len(b) < fixed {
		return r, ErrCorrupt
	}
	r.Version = binary.BigEndian.Uint64(b)
	r.Timeout = decodeTTL(binary.BigEndian.Uint64(b[8:]))
	r.Flags = binary.BigEndian.Uint32(b[16:])
	r.Value = b[fixed:]
	return r, nil
}

// AppendStored appends the payload of the answer to a STORE that took place.
func AppendStored(dst []byte, version uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, byte(OK)), version)
}

// ParseStored reads the answer to a STORE.
func ParseStored(b []byte) (version uint64, err error) {
	if b, err = splitStatus(b); err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, ErrCorrupt
	}
	return binary.BigEndian.Uint64(b), nil
}

// splitStatus takes the status off an answer. An empty answer is Disconnected, as in ParseStatus.
func splitStatus(b []byte) (rest []byte, err error) {
	if len(b) == 0 {
		return nil, Disconnected
	}
	return b[1:], Status(b[0]).Err()
}
