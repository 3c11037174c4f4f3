package wire

import (
	"encoding/binary"
	"strconv"
	"time"
)

// Databases is how many databases of records there are. Their numbers count from 0, which has the records of all
// operations that name no database.
const Databases = 16

// A Type says what the value of a record is: a string, or a collection. This package passes values on as they are.
type Type uint8

// The types of records.
const (
	TypeString Type = iota
	TypeHash
	TypeSet
	TypeSortedSet
	TypeList
	TypeStream

	numTypes // how many there are
)

var typeNames = [numTypes]string{"string", "hash", "set", "zset", "list", "stream"}

// String is the type's name in Redis, or the number of a type that a later release may have.
func (t Type) String() string {
	if t < numTypes {
		return typeNames[t]
	}
	return strconv.Itoa(int(t))
}

// A Do is what a [Part] does with its record, if all conditions of its CHANGE hold.
type Do uint8

// What a part does.
const (
	DoCheck Do = iota // nothing: only the condition counts
	DoStore           // store it
	DoErase           // delete it if it is there
	DoEmpty           // delete all records of the database; there is no key and no condition
)

// Bounds of a CHANGE.
const (
	MaxParts  = 1024    // there is one for each record
	MaxChange = 4 << 20 // bytes of all parts

	// MaxLongValue is the size of the longest value, which needs a CHANGE by itself. LOAD and STORE carry MaxValue.
	MaxLongValue = MaxChange - 1<<10
)

// A Part is a condition on one record, and maybe a change of it. A CHANGE has several: it carries out all or none.
//
//	u8 what it does, +0x80: a store keeps the expiry
//	u8 database + type*16
//	u8 condition; IfVersion is followed by the u64 version
//	u8 key length, key
//	of a store: u32 flags, u64 timeout in ms (0: no expiry), u32 length, value
//
// A condition IfAbsent or IfPresent on a part that only checks says that there is no such record, or that there is one.
type Part struct {
	Do  Do
	DB  uint8
	Key []byte
	If  Condition
	Record
}

// Check returns the status for a part that no CHANGE can have.
func (p *Part) Check() error {
	switch {
	case p.Do > DoEmpty || p.DB >= Databases || p.Type >= numTypes || p.If.If > IfVersion:
		return Corrupt
	case p.Do == DoEmpty && (len(p.Key) > 0 || p.If.If != Always):
		return Corrupt
	case p.Do == DoEmpty:
		return nil
	case p.Do == DoStore:
		return CheckRecord(p.Key, &p.Record)
	}
	return CheckKey(p.Key)
}

// AppendPart appends a part that [Part.Check] has found right.
func AppendPart(dst []byte, p *Part) []byte {
	do := byte(p.Do)
	if p.KeepExpiry {
		do |= keepExpiryBit
	}
	dst = append(dst, do, p.DB|byte(p.Type)<<4, byte(p.If.If))
	if p.If.If == IfVersion {
		dst = binary.BigEndian.AppendUint64(dst, p.If.Version)
	}
	dst = append(append(dst, byte(len(p.Key))), p.Key...)
	if p.Do == DoStore {
		dst = binary.BigEndian.AppendUint32(dst, p.Flags)
		dst = binary.BigEndian.AppendUint64(dst, uint64((p.Timeout+time.Millisecond-1)/time.Millisecond))
		dst = binary.BigEndian.AppendUint32(dst, uint32(len(p.Value)))
		dst = append(dst, p.Value...)
	}
	return dst
}

// ParsePart reads the first part in b, in whose first byte some bits may mean something else. The part's key and value
// are parts of b. The error is that b is cut off or has no part; [Part.Check] has the ranges.
func ParsePart(b []byte, ignoreBits byte) (p Part, rest []byte, err error) {
	if len(b) < 4 {
		return p, nil, ErrState
	}
	p.KeepExpiry = b[0]&^ignoreBits&keepExpiryBit != 0
	p.Do = Do(b[0] &^ (ignoreBits | keepExpiryBit))
	p.DB, p.Type = b[1]&0xf, Type(b[1]>>4)
	p.If.If = If(b[2])
	if b = b[3:]; p.If.If == IfVersion {
		if len(b) < 8+1 {
			return p, nil, ErrState
		}
		p.If.Version, b = binary.BigEndian.Uint64(b), b[8:]
	}
	n := int(b[0])
	if b = b[1:]; len(b) < n {
		return p, nil, ErrState
	}
	p.Key, b = b[:n:n], b[n:]
	if p.Do != DoStore {
		return p, b, nil
	}
	const fixed = 4 + 8 + 4
	if len(b) < fixed {
		return p, nil, ErrState
	}
	p.Flags = binary.BigEndian.Uint32(b)
	p.Timeout = time.Duration(min(binary.BigEndian.Uint64(b[4:]), uint64(MaxRecordTimeout/time.Millisecond)+1)) *
		time.Millisecond // one too many is out of range, as it came
	size := uint64(binary.BigEndian.Uint32(b[12:]))
	if b = b[fixed:]; uint64(len(b)) < size {
		return p, nil, ErrState
	}
	p.Value = b[:size:size]
	return p, b[size:], nil
}
