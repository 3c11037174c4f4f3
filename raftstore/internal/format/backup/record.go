package backup

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// An item, integers big-endian:
//
//	offset size field
//	0      4    length of the rest
//	4      1    kind      1: session, 2: string of database 0, 3: any other record
//	5      1    form      1: the data are sealed, 0: they are not
//	6      8    expiry    ms since 1970; 2^64-1: none. In a backup by the clocks, in a log entry by the log's time
//	14     1    id length 1..64; of a record's key 1..250
//	15     n    id
//	…      4    data length
//	…      m    data
//	…      4    flags     of a record only
//	…      1    database + type*16, with kind 3 only
//
// Another kind may have other fields, and what a kind has besides comes behind its data. A program that does not know a
// kind or a field refuses the item: what it leaves out would be lost.
const (
	lengthSize = 4
	fixedSize  = 1 + 1 + 8 + 1 + 4 // of a session, besides length, id and data
	flagsSize  = 4
	dbTypeSize = 1 // of database and type
)

const (
	kindSession = 1
	kindRecord  = 2
	kindTyped   = 3 // from level.KeyspaceFirst on
)

// MaxRecord is the size of the largest item.
const MaxRecord = lengthSize + fixedSize + wire.MaxKey + wire.MaxLongValue + seal.Overhead + flagsSize + dbTypeSize

// ErrFormat matches the error for a record that can't be read.
var ErrFormat = errors.New("record is malformed")

// A Record is one session, or one of the records that wire.Record describes. The ID and Data of one that Next has read
// are parts of the bytes that were given.
type Record struct {
	State  bool   // no session
	Expiry uint64 // ms since 1970; the largest number: none
	Sealed bool   // Data are sealed; see package seal
	ID     []byte
	Data   []byte
	Flags  uint32    // with State
	DB     uint8     // with State
	Type   wire.Type // with State
}

// kind is how the record is written.
func (r *Record) kind() byte {
	switch {
	case !r.State:
		return kindSession
	case r.Placed():
		return kindTyped
	}
	return kindRecord
}

// Placed tells whether the record is no string of database 0, and so has a place and a type.
func (r *Record) Placed() bool { return r.State && (r.DB != 0 || r.Type != wire.TypeString) }

// Later tells whether nodes below level.KeyspaceFirst can't read the record: they know strings of database 0 only, and
// none that is longer than a STORE can have it.
func (r *Record) Later() bool {
	maxData := wire.MaxValue
	if r.Sealed {
		maxData += seal.Overhead
	}
	return r.Placed() || r.State && len(r.Data) > maxData
}

// Shift moves an expiry by some ms, unless it is none.
func Shift(expiry uint64, by int64) uint64 {
	if int64(expiry) < 0 {
		return expiry
	}
	return uint64(max(0, int64(expiry)+by))
}

// Size is the size of the record in bytes.
func (r *Record) Size() int {
	n := lengthSize + fixedSize + len(r.ID) + len(r.Data)
	switch r.kind() {
	case kindRecord:
		n += flagsSize
	case kindTyped:
		n += flagsSize + dbTypeSize
	}
	return n
}

// Append appends the record to dst.
func (r *Record) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.Size()-lengthSize))
	kind, form := r.kind(), byte(0)
	if r.Sealed {
		form = 1
	}
	dst = append(dst, kind, form)
	dst = binary.BigEndian.AppendUint64(dst, r.Expiry)
	dst = append(dst, byte(len(r.ID)))
	dst = append(dst, r.ID...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(r.Data)))
	dst = append(dst, r.Data...)
	if r.State {
		dst = binary.BigEndian.AppendUint32(dst, r.Flags)
	}
	if kind == kindTyped {
		dst = append(dst, r.DB|byte(r.Type)<<4)
	}
	return dst
}

// Next reads the first record in b and returns what follows it.
func (r *Record) Next(b []byte) (rest []byte, err error) {
	if len(b) < lengthSize {
		return nil, fmt.Errorf("%w: it is cut off", ErrFormat)
	}
	n := uint64(binary.BigEndian.Uint32(b))
	if b = b[lengthSize:]; n > uint64(len(b)) {
		return nil, fmt.Errorf("%w: it is cut off", ErrFormat)
	}
	b, rest = b[:n:n], b[n:]
	if n < 1 || b[0] < kindSession || b[0] > kindTyped {
		return nil, fmt.Errorf("%w: it is of a kind that this program does not know", ErrFormat)
	}
	kind := b[0]
	*r = Record{State: kind != kindSession}
	minData, maxID, maxData := 1, wire.MaxID, wire.MaxData
	if r.State {
		minData, maxID, maxData = 0, wire.MaxKey, wire.MaxLongValue
	}
	if n < fixedSize || b[1] > 1 {
		return nil, fmt.Errorf("%w: its fields are not of its kind", ErrFormat)
	}
	r.Sealed, r.Expiry = b[1] == 1, binary.BigEndian.Uint64(b[2:])
	id := int(b[10])
	if id == 0 || id > maxID || int(n) < fixedSize+id {
		return nil, fmt.Errorf("%w: its id has %d bytes", ErrFormat, id)
	}
	r.ID, b = b[11:11+id:11+id], b[11+id:]
	if r.Sealed {
		maxData += seal.Overhead
	}
	size := binary.BigEndian.Uint32(b)
	b = b[4:]
	if kind == kindTyped {
		if b, err = r.readDBAndType(b); err != nil {
			return nil, err
		}
	}
	if r.State && len(b) >= flagsSize {
		r.Flags, b = binary.BigEndian.Uint32(b[len(b)-flagsSize:]), b[:len(b)-flagsSize]
	}
	r.Data = b[:len(b):len(b)]
	if uint64(size) != uint64(len(b)) || len(b) < minData || len(b) > maxData {
		return nil, fmt.Errorf("%w: its data have %d bytes, and %d are there", ErrFormat, size, len(b))
	}
	return rest, nil
}

// readDBAndType reads the database and the type, which are the last byte.
func (r *Record) readDBAndType(b []byte) (before []byte, err error) {
	last := len(b) - dbTypeSize
	if last < flagsSize {
		return nil, fmt.Errorf("%w: it is cut off", ErrFormat)
	}
	r.DB, r.Type = b[last]&0xf, wire.Type(b[last]>>4)
	p := wire.Part{Do: wire.DoErase, DB: r.DB, Key: r.ID, Record: wire.Record{Type: r.Type}}
	if p.Check() != nil || r.kind() != kindTyped {
		return nil, fmt.Errorf("%w: its type is not known", ErrFormat)
	}
	return b[:last], nil
}

// Check tells whether b is records to its end.
func Check(b []byte) (err error) {
	for r := (Record{}); len(b) > 0 && err == nil; {
		b, err = r.Next(b)
	}
	return err
}

// Plain tells whether one of the records in b is not sealed.
func Plain(b []byte) bool { return anyRecord(b, func(r *Record) bool { return !r.Sealed }) }

// Later tells whether one of the records in b is so: see [Record.Later].
func Later(b []byte) bool { return anyRecord(b, (*Record).Later) }

// has tells whether f says yes to one of the records in b.
func anyRecord(b []byte, f func(*Record) bool) bool {
	for r := (Record{}); len(b) > 0; {
		var err error
		if b, err = r.Next(b); err != nil || f(&r) {
			return err == nil
		}
	}
	return false
}
