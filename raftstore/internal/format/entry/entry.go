// Package entry is the format of a Raft log entry of raftstore: a batch of operations with everything that applying
// them needs, so that no replica has to look at a clock or at its own settings.
//
// Integers are big-endian:
//
//	offset size field
//	0      1    version   the level, see package level
//	1      8    stamp     the leader's time, ms since 1970, up to LastStamp; if it is less than an earlier entry's,
//	                      that one's counts, and see LastLeap
//	9      8    capacity  most sessions and records to keep, 0: no limit
//	17     4    count     operations that follow
//	21     4    sum       CRC-32C of all the rest of the entry, so that a damaged entry is not applied
//	25     8    bytes     most bytes of ids and data to keep, 0: no limit
//	       …    operations
//
// The version and the sum keep their places in every later version, so that a damaged entry is not taken for one.
//
//	an operation:
//	0      1    kind      1 ADD, 2 REMOVE, 3 SESSION, 4 ADD of sealed data, 5 STAGE, 6 REPLACE, 7 STORE, 8 STORE of a
//	                      sealed value, 9 ERASE, 10 and 11 CLEAR of records and of sessions, 12 CHANGE
//	1      8    origin    the client session of the process that took the request from its client
//	9      8    counter   the request's number there, from 1
//	17     4    waiting   counter minus the lowest number for which that process still awaits a result
//	21     1    id length 1..64, or 250 for a record's key; 0 with CHANGE, with CLEAR, and with SESSION, which opens
//	                      the client session origin; the latter two have nothing more
//	22     n    id; that of the restore with STAGE and REPLACE
//	STORE and ERASE only:
//	0      1    condition as in a frame of class 1, see package wire; plus 0x80 for Op.Keep, 0x40 for Op.Reseal
//	1      8    version   for the condition
//	STORE only:
//	9      4    flags     the client's
//	13     8    timeout   ms; 0: no expiry
//	ADD, STAGE, REPLACE and CHANGE only:
//	0      4    timeout   ms; of an ADD
//	all of these five:
//	0      4    data length
//	4      m    data; with STAGE records of package backup, with REPLACE what AppendReplace makes, with CHANGE parts
//	            as package wire has them, to whose first byte AppendPart adds some bits
//
// STORE, ERASE and CLEAR are about the strings, and all records, of database 0.
package entry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

const (
	sumAt      = 21
	bytesAt    = sumAt + checksum.Size
	headerSize = bytesAt + 8
)

const opHeaderSize = 22

// A Kind is what an operation does.
type Kind uint8

// The kinds of operation.
const (
	Add     Kind = 1
	Remove  Kind = 2
	Session Kind = 3 // opens the client session Origin (Raft thesis, section 6.3); no other field counts
	Stage   Kind = 5 // adds sessions to those of the restore ID, which nobody sees yet; without Data the restore begins
	Replace Kind = 6 // has what belongs to the restore ID take the place of all others, and tells how many these are
	Store   Kind = 7 // stores a record if the condition holds
	Erase   Kind = 9 // deletes a record if the condition holds

	ClearRecords  Kind = 10 // deletes all records of database 0, and tells how many there were
	ClearSessions Kind = 11 // deletes all sessions, and tells how many there were; a restore under way is given up

	Change Kind = 12 // changes several records if the conditions of all parts hold; from level.KeyspaceFirst on
)

// The kinds of operations with sealed data, in an entry.
const (
	addSealed   Kind = 4
	storeSealed Kind = 8
)

// MaxStage is the most Data of a Stage. It holds the largest record, and fits into one request of another node.
const MaxStage = backup.MaxRecord

// LastStamp is the latest stamp, in the year 10889. With a later one, sums of stamps and timeouts could overflow, and
// the log's time never goes back.
const LastStamp = 1 << 48

// What an entry can do to the log's time, whatever its stamp: bring it to LastLeap, in the year 2248, or forward by
// LeapStep. So the time goes on, and sessions expire, after a leader that had gone mad. Both are ms.
const (
	LastLeap = 1 << 43
	LeapStep = 5 * 60 * 1000
)

// ErrFormat matches the error for an entry that can't be read.
var ErrFormat = errors.New("log entry is malformed")

// A Header is what an entry says of all its operations.
type Header struct {
	Stamp    uint64 // ms since 1970
	Capacity uint64 // 0: no limit
	Bytes    uint64 // 0: no limit
	Count    int
	Version  byte // the level; PutHeader takes 0 for level.First
}

// An Identity identifies a request, so that a repeated request is not carried out twice.
type Identity struct {
	Origin  uint64 // the number of the client session of the process that took the request
	Counter uint64 // the request's number in the client session
	Low     uint64 // the lowest number for which the process still awaits a result
}

// An Op is one operation. A decoded one's ID and Data are parts of the entry.
type Op struct {
	Kind Kind
	Identity
	ID      []byte         // or a record's key; not with Session, the Clears and Change
	Data    []byte         // with Add, Store, Stage, Replace and Change
	Timeout uint64         // ms; with Add and Store, 0 with Store: no expiry
	Sealed  bool           // Data are sealed; see package seal
	Flags   uint32         // with Store
	If      wire.Condition // with Store and Erase
	Keep    bool           // with Store: a record that is replaced leaves its expiry; Timeout is about the rest of it
	Reseal  bool           // with Store and Keep: the record has the same value, sealed anew, and keeps its version
}

// The bits for Keep and Reseal in the byte of a condition.
const (
	keepExpiry  = 0x80
	keepVersion = 0x40
)

// OnRecord tells whether the operation is on a record, not on a session.
func (op *Op) OnRecord() bool { return op.Kind == Store || op.Kind == Erase }

// hasID tells whether the operation is about one id.
func (op *Op) hasID() bool {
	switch op.Kind {
	case Session, ClearRecords, ClearSessions, Change:
		return false
	}
	return true
}

// Lasts tells whether what the operation stores may live longer than any session. Its data are sealed for ever then.
func (op *Op) Lasts() bool { return op.Kind == Store && Lasts(op.Timeout) }

// Lasts tells whether a record with this timeout, in ms, may live longer than any session.
func Lasts(timeout uint64) bool {
	return timeout == 0 || timeout > uint64(wire.MaxTimeout/time.Millisecond)
}

// Stores tells whether the operation would store something.
func (op *Op) Stores() bool {
	switch op.Kind {
	case Add, Store:
		return true
	case Stage:
		return len(op.Data) > 0
	case Change:
		for p := range Parts(op.Data) {
			if p.Do == wire.DoStore {
				return true
			}
		}
	}
	return false
}

// Plain tells whether the operation has the data of a session or record in the clear.
func (op *Op) Plain() bool {
	switch op.Kind {
	case Add, Store:
		return !op.Sealed && len(op.Data) > 0
	case Stage:
		return backup.Plain(op.Data)
	case Change:
		for p := range Parts(op.Data) {
			if !p.Sealed && len(p.Value) > 0 {
				return true
			}
		}
	}
	return false
}

// Begin appends room for a header to dst, for PutHeader to fill in.
func Begin(dst []byte) []byte {
	return append(dst, make([]byte, headerSize)...)
}

// PutHeader writes the header of an entry that Begin started and AppendOp filled.
func PutHeader(b []byte, h Header) {
	b[0] = max(h.Version, level.First)
	binary.BigEndian.PutUint64(b[1:], h.Stamp)
	binary.BigEndian.PutUint64(b[9:], h.Capacity)
	binary.BigEndian.PutUint32(b[17:], uint32(h.Count))
	binary.BigEndian.PutUint64(b[bytesAt:], h.Bytes)
	binary.BigEndian.PutUint32(b[sumAt:], sumOf(b))
}

func sumOf(b []byte) uint32 { return checksum.Of(b[:sumAt], b[bytesAt:]) }

// Checksum returns the CRC-32C of an entry that ParseHeader has accepted.
func Checksum(b []byte) uint32 { return binary.BigEndian.Uint32(b[sumAt:]) }

// intact tells whether an entry is as PutHeader left it.
func intact(b []byte) bool {
	return len(b) >= bytesAt && sumOf(b) == binary.BigEndian.Uint32(b[sumAt:])
}

// AppendOp appends one operation.
func AppendOp(dst []byte, op *Op) []byte {
	kind := op.Kind
	switch {
	case op.Sealed && kind == Add:
		kind = addSealed
	case op.Sealed && kind == Store:
		kind = storeSealed
	}
	dst = append(dst, byte(kind))
	dst = binary.BigEndian.AppendUint64(dst, op.Origin)
	dst = binary.BigEndian.AppendUint64(dst, op.Counter)
	dst = binary.BigEndian.AppendUint32(dst, uint32(min(op.Counter-op.Low, 1<<32-1)))
	dst = append(dst, byte(len(op.ID)))
	dst = append(dst, op.ID...)
	if op.OnRecord() {
		what := byte(op.If.If)
		if op.Keep {
			what |= keepExpiry
		}
		if op.Reseal {
			what |= keepVersion
		}
		dst = append(dst, what)
		dst = binary.BigEndian.AppendUint64(dst, op.If.Version)
	}
	switch op.Kind {
	case Store:
		dst = binary.BigEndian.AppendUint32(dst, op.Flags)
		dst = binary.BigEndian.AppendUint64(dst, op.Timeout)
	case Add, Stage, Replace, Change:
		dst = binary.BigEndian.AppendUint32(dst, uint32(op.Timeout))
	default:
		return dst
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(op.Data)))
	return append(dst, op.Data...)
}

// Size is an upper bound of what AppendOp adds for an id and data of these lengths.
func Size(id, data int) int { return opHeaderSize + id + 25 + data }

// ParseHeader reads an entry's header; the rest are its operations, for NextOp.
func ParseHeader(b []byte) (h Header, ops []byte, err error) {
	if len(b) < 1 {
		return h, nil, fmt.Errorf("%w: it is empty", ErrFormat)
	}
	if b[0] < level.First {
		return h, nil, fmt.Errorf("%w: format version %d, this program reads %d to %d", ErrFormat, b[0], level.First,
			level.Newest)
	}
	if len(b) < headerSize {
		return h, nil, fmt.Errorf("%w: header cut off at %d bytes", ErrFormat, len(b))
	}
	if !intact(b) {
		return h, nil, fmt.Errorf("%w: it is not as it was written", ErrFormat)
	}
	if err := level.Check(int(b[0]), level.Newest); err != nil {
		return h, nil, fmt.Errorf("log entry: %w", err)
	}
	h = Header{
		Stamp:    binary.BigEndian.Uint64(b[1:]),
		Capacity: binary.BigEndian.Uint64(b[9:]),
		Bytes:    binary.BigEndian.Uint64(b[bytesAt:]),
		Version:  b[0],
	}
	if h.Stamp > LastStamp {
		return h, nil, fmt.Errorf("%w: its stamp is %d", ErrFormat, h.Stamp)
	}
	ops = b[headerSize:]
	count := binary.BigEndian.Uint32(b[17:])
	if uint64(count)*opHeaderSize > uint64(len(ops)) {
		return h, nil, fmt.Errorf("%w: %d operations in %d bytes", ErrFormat, count, len(b))
	}
	h.Count = int(count)
	return h, ops, nil
}

// NextOp reads the first operation in b into op and returns what follows it.
func NextOp(b []byte, op *Op) (rest []byte, err error) {
	if len(b) < opHeaderSize {
		return nil, errTruncated()
	}
	*op = Op{Kind: Kind(b[0])}
	switch op.Kind {
	case addSealed:
		op.Kind, op.Sealed = Add, true
	case storeSealed:
		op.Kind, op.Sealed = Store, true
	}
	op.Origin = binary.BigEndian.Uint64(b[1:])
	op.Counter = binary.BigEndian.Uint64(b[9:])
	waiting := uint64(binary.BigEndian.Uint32(b[17:]))
	if waiting > op.Counter {
		return nil, fmt.Errorf("%w: request %d waits for %d before it", ErrFormat, op.Counter, waiting)
	}
	op.Low = op.Counter - waiting
	n, longest := int(b[21]), wire.MaxID
	if op.OnRecord() {
		longest = wire.MaxKey
	}
	if (n == 0) == op.hasID() || n > longest {
		return nil, fmt.Errorf("%w: id of %d bytes", ErrFormat, n)
	}
	b = b[opHeaderSize:]
	if len(b) < n {
		return nil, errTruncated()
	}
	op.ID, b = b[:n:n], b[n:]
	switch op.Kind {
	case Remove, Session, ClearRecords, ClearSessions:
		return b, nil
	case Store, Erase:
		if b, err = op.readCondition(b); err != nil || op.Kind == Erase {
			return b, err
		}
	case Add, Stage, Replace, Change:
		if len(b) < 4 {
			return nil, errTruncated()
		}
		op.Timeout, b = uint64(binary.BigEndian.Uint32(b)), b[4:]
	default:
		return nil, fmt.Errorf("%w: unknown operation %d", ErrFormat, op.Kind)
	}
	if len(b) < 4 {
		return nil, errTruncated()
	}
	m := binary.BigEndian.Uint32(b)
	b = b[4:]
	if err := op.checkSize(int(m)); err != nil {
		return nil, err
	}
	if uint64(len(b)) < uint64(m) {
		return nil, errTruncated()
	}
	op.Data = b[:m:m]
	return b[m:], op.checkData()
}

// readCondition reads what a Store and an Erase have behind the key, up to a Store's data.
func (op *Op) readCondition(b []byte) (rest []byte, err error) {
	n := 9
	if op.Kind == Store {
		n += 12
	}
	if len(b) < n {
		return nil, errTruncated()
	}
	op.If = wire.Condition{If: wire.If(b[0]), Version: binary.BigEndian.Uint64(b[1:])}
	if op.Kind == Store {
		op.Keep, op.Reseal = b[0]&keepExpiry != 0, b[0]&keepVersion != 0
		op.If.If &^= keepExpiry | keepVersion
	}
	if op.If.If > wire.IfVersion {
		return nil, fmt.Errorf("%w: unknown condition %d", ErrFormat, op.If.If)
	}
	if op.Kind == Store {
		op.Flags, op.Timeout = binary.BigEndian.Uint32(b[9:]), binary.BigEndian.Uint64(b[13:])
		if op.Timeout > uint64(wire.MaxRecordTimeout/time.Millisecond) {
			return nil, fmt.Errorf("%w: timeout of %d ms", ErrFormat, op.Timeout)
		}
	}
	return b[n:], nil
}

// checkSize checks the length of an operation's data.
func (op *Op) checkSize(n int) error {
	minSize, maxSize := 0, MaxStage
	switch op.Kind {
	case Add:
		minSize, maxSize = 1, wire.MaxData
	case Store:
		maxSize = wire.MaxValue
	case Change:
		maxSize = MaxChange
	}
	if op.Sealed {
		maxSize += seal.Overhead
	}
	if n < minSize || n > maxSize {
		return fmt.Errorf("%w: data of %d bytes", ErrFormat, n)
	}
	return nil
}

// A Result is what an operation has come to.
type Result struct {
	Status wire.Status
	// Version is that of the record that a Store has made, or of the last one that a Change has stored: the one before
	// has one less, and so on. After a Clear, a Replace, and a Change that has only emptied databases, it is a number
	// of items.
	Version uint64
}

// Check tells whether an entry can be read whole.
func Check(b []byte) error {
	h, ops, err := ParseHeader(b)
	if err != nil {
		return err
	}
	var op Op
	for range h.Count {
		if ops, err = NextOp(ops, &op); err != nil {
			return err
		}
	}
	return End(ops)
}

// End makes sure that nothing follows the last operation: rest is what NextOp returned with it.
func End(rest []byte) error {
	if len(rest) > 0 {
		return fmt.Errorf("%w: %d bytes after the last operation", ErrFormat, len(rest))
	}
	return nil
}

func errTruncated() error { return fmt.Errorf("%w: cut off within an operation", ErrFormat) }
