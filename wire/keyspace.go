package wire

import (
	"encoding/binary"
	"time"
)

// These operations are on records of all databases and types, several at a time.
//
//	op      request                                       response, after the status OK
//	READ    u8 how (1 with the values, 2 they will be     of each: u8 0 there is none, 1 a record, 2 one without
//	        changed), of each: u8 database, u8 key        its value; with 1 or 2 u8 type, u64 version, u64 ms
//	        length, key                                   left (2^64-1: no expiry), u32 flags, u32 length, value
//	CHANGE  parts: see [Part]                             u64 version
//	SCAN    u8 database, u64 cursor, u32 count, prefix    u64 next cursor, of each: u8 type, u8 key length, key
//	COUNT   nothing                                       of each database: u64 records, u64 records with an
//	                                                      expiry, u64 the mean ms that these have left
//
// On one connection they take place in any order with what is under way beside them.
//
// A SCAN with the count 2^31-1 returns up to 4 MiB of keys, read atomically. Package internal/core/virtualkey describes the
// reserved key through which READ and CHANGE access the version of a database's set of keys.
const (
	OpRead Op = Op(ClassState)<<8 + StateOps + iota
	OpChange
	OpScan
	OpCount
)

// MaxLaterPayload is the longest payload of the operations that came after the first release.
const MaxLaterPayload = MaxChange + 64<<10

// AppendName appends a number, which is a database or a type, and a key.
func AppendName[K string | []byte](dst []byte, number uint8, key K) []byte {
	return append(append(dst, number, byte(len(key))), key...)
}

// ParseName reads what AppendName has written.
func ParseName(b []byte) (number uint8, key, rest []byte, err error) {
	if len(b) < 2 || len(b) < 2+int(b[1]) {
		return 0, nil, nil, ErrState
	}
	n := 2 + int(b[1])
	return b[0], b[2:n:n], b[n:], nil
}

// AppendRead appends a record to the answer to a READ; one of version 0 is none.
func AppendRead(dst []byte, r *Record) []byte {
	switch {
	case r.Version == 0:
		return append(dst, 0)
	case r.LeftOut:
		dst = append(dst, 2)
	default:
		dst = append(dst, 1)
	}
	dst = binary.BigEndian.AppendUint64(append(dst, byte(r.Type)), r.Version)
	dst = binary.BigEndian.AppendUint64(dst, encodeTTL(r.Timeout))
	dst = binary.BigEndian.AppendUint32(dst, r.Flags)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(r.Value)))
	return append(dst, r.Value...)
}

// ParseRead reads the first record of the answer to a READ. Its value is a part of b.
func ParseRead(b []byte) (r Record, rest []byte, err error) {
	const fixed = 1 + 1 + 8 + 8 + 4 + 4
	switch {
	case len(b) > 0 && b[0] == 0:
		return r, b[1:], nil
	case len(b) < fixed || b[0] > 2:
		return r, nil, ErrState
	}
	r.LeftOut, r.Type = b[0] == 2, Type(b[1])
	r.Version = binary.BigEndian.Uint64(b[2:])
	r.Timeout = decodeTTL(binary.BigEndian.Uint64(b[10:]))
	r.Flags = binary.BigEndian.Uint32(b[18:])
	n := uint64(binary.BigEndian.Uint32(b[22:]))
	if b = b[fixed:]; r.Version == 0 || uint64(len(b)) < n {
		return Record{}, nil, ErrState
	}
	r.Value = b[:n:n]
	return r, b[n:], nil
}

// AppendScan appends the payload of a SCAN.
func AppendScan(dst []byte, db uint8, cursor uint64, count uint32, prefix []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, db), cursor)
	return append(binary.BigEndian.AppendUint32(dst, count), prefix...)
}

// ParseScan reads the payload of a SCAN.
func ParseScan(b []byte) (db uint8, cursor uint64, count uint32, prefix []byte, err error) {
	const fixed = 1 + 8 + 4
	if len(b) < fixed {
		return 0, 0, 0, nil, ErrState
	}
	return b[0], binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint32(b[9:]), b[fixed:], nil
}

// encodeTTL is the time until a record expires as answers have it.
func encodeTTL(timeout time.Duration) uint64 {
	if timeout == 0 {
		return noExpiry
	}
	return uint64((timeout + time.Millisecond - 1) / time.Millisecond)
}

// decodeTTL reads what encodeTTL has written.
func decodeTTL(ms uint64) time.Duration {
	if ms == noExpiry {
		return 0
	}
	return time.Duration(min(ms, uint64(MaxRecordTimeout/time.Millisecond))) * time.Millisecond
}
