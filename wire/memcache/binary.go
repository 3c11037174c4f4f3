package memcache

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Messages of the binary protocol. In a request's place of the status is a number that means nothing.
//
//	u8 0x80 or 0x81, u8 opcode, u16 size of the key, u8 size of the extras, u8 0, u16 status, u32 size of all that
//	follows, u32 opaque, u64 version; extras, key, value
const (
	binaryRequest  = 0x80
	binaryResponse = 0x81
	headerSize     = 24
)

// Statuses of the binary protocol.
const (
	statusOK          = 0x00
	statusNotFound    = 0x01
	statusExists      = 0x02
	statusTooLarge    = 0x03
	statusInvalid     = 0x04
	statusNotStored   = 0x05
	statusNotANumber  = 0x06
	statusNotAllowed  = 0x20
	statusUnknown     = 0x81
	statusNoMemory    = 0x82
	statusUnavailable = 0x86
)

// statusText is the value of an answer with that status.
func statusText(status uint16) string {
	switch status {
	case statusNotFound:
		return "Not found"
	case statusExists:
		return "Data exists for key."
	case statusTooLarge:
		return "Too large."
	case statusInvalid:
		return "Invalid arguments"
	case statusNotStored:
		return "Not stored."
	case statusNotANumber:
		return "Non-numeric server-side value for incr or decr"
	case statusNotAllowed:
		return "Auth failure."
	case statusUnknown:
		return "Unknown command"
	case statusNoMemory:
		return "Out of memory"
	case statusUnavailable:
		return "Temporary failure"
	}
	return ""
}

// Opcodes that are not for a key.
const (
	opQuit       = 0x07
	opFlush      = 0x08
	opNoop       = 0x0a
	opVersion    = 0x0b
	opStat       = 0x10
	opQuitQuiet  = 0x17
	opFlushQuiet = 0x18
	opVerbosity  = 0x1b
)

// An opcode says what a request for a key asks for, and what it looks like.
type opcode struct {
	command Command
	extras  int
	value   bool // a value may follow
	withKey bool // the answer has the key
	quiet   bool
}

var opcodes = map[byte]opcode{
	0x00: {command: Get},
	0x01: {command: Set, extras: 8, value: true},
	0x02: {command: Add, extras: 8, value: true},
	0x03: {command: Replace, extras: 8, value: true},
	0x04: {command: Delete},
	0x05: {command: Increment, extras: 20},
	0x06: {command: Decrement, extras: 20},
	0x09: {command: Get, quiet: true},
	0x0c: {command: Get, withKey: true},
	0x0d: {command: Get, withKey: true, quiet: true},
	0x0e: {command: Append, value: true},
	0x0f: {command: Prepend, value: true},
	0x11: {command: Set, extras: 8, value: true, quiet: true},
	0x12: {command: Add, extras: 8, value: true, quiet: true},
	0x13: {command: Replace, extras: 8, value: true, quiet: true},
	0x14: {command: Delete, quiet: true},
	0x15: {command: Increment, extras: 20, quiet: true},
	0x16: {command: Decrement, extras: 20, quiet: true},
	0x19: {command: Append, value: true, quiet: true},
	0x1a: {command: Prepend, value: true, quiet: true},
	0x1c: {command: Touch, extras: 4},
	0x1d: {command: GetAndTouch, extras: 4},
	0x1e: {command: GetAndTouch, extras: 4, quiet: true},
	0x23: {command: GetAndTouch, extras: 4, withKey: true},
	0x24: {command: GetAndTouch, extras: 4, withKey: true, quiet: true},
}

// neverCreate is the expiry with which an increment makes no record.
const neverCreate = math.MaxUint32

var (
	errMagic = errors.New("not a request of memcached's binary protocol")
	errSizes = errors.New("a request whose sizes do not fit")
)

// takeBinary takes a request of the binary protocol.
func (n *session) takeBinary(b []byte) (int, error) {
	switch {
	case b[0] != binaryRequest:
		return 0, errMagic
	case len(b) < headerSize:
		return 0, nil
	}
	code, extras, key := b[1], int(b[4]), int(binary.BigEndian.Uint16(b[2:]))
	body := int64(binary.BigEndian.Uint32(b[8:]))
	answer := short{opcode: code, opaque: binary.BigEndian.Uint32(b[12:])}
	size := body - int64(key+extras)
	if size < 0 {
		return n.breakOff(answer, statusUnknown)
	}
	c, forKey := opcodes[code]
	switch {
	case key > wire.MaxKey, forKey && (key == 0 || extras != c.extras || !c.value && size > 0):
		return n.breakOff(answer, statusInvalid)
	case !forKey:
		return n.takeOther(b, answer, extras, key, body)
	}
	value := headerSize + extras + key
	if len(b) >= value && !isKey(b[value-key:value]) {
		answer.status = statusInvalid
		n.conn.Answer(answer)
		n.unwanted = size
		return value, nil
	}
	large := size > int64(n.s.cfg.MaxValue)
	partial := !large && int64(len(b)-value) < size
	if len(b) < value || partial && !n.conn.Starved() {
		return 0, nil
	}
	n.now = op{form: form{answer: (*op).appendBinary, quiet: c.quiet, withKey: c.withKey, short: answer}}
	o := &n.now
	o.command, o.key, o.version = c.command, b[value-key:value], binary.BigEndian.Uint64(b[16:])
	o.exact = o.version != 0 && !c.command.gets() && c.command != Touch
	n.readExtras(b[headerSize : headerSize+extras])
	if large {
		n.unwanted = size
		n.refuseLarge()
		return value, nil
	}
	if partial {
		n.unwanted = size
		n.refuseFor(store.ErrFull)
		return value, nil
	}
	if o.exact && (c.command == Set || c.command == Add || c.command == Replace) {
		o.command = CompareAndSet
	}
	o.value = b[value : value+int(size)]
	n.do()
	return value + int(size), nil
}

// readExtras reads what there is beside key and value.
func (n *session) readExtras(b []byte) {
	o := &n.now
	if len(b) == 0 {
		return
	}
	rest := len(b) - 4
	expiry := binary.BigEndian.Uint32(b[rest:])
	o.timeout = timeout(int64(expiry), n.conn.Arrival())
	switch o.command {
	case Increment, Decrement:
		o.delta, o.initial = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
		o.create, o.first = expiry != neverCreate, o.timeout
	case Set, Add, Replace, CompareAndSet:
		o.flags = binary.BigEndian.Uint32(b)
	}
}

// breakOff answers a request that breaks the protocol. The connection ends.
func (n *session) breakOff(answer short, status uint16) (int, error) {
	answer.status = status
	n.conn.Answer(answer)
	return 0, errSizes
}

// takeOther takes a request that is not for a key.
func (n *session) takeOther(b []byte, answer short, extras, key int, body int64) (int, error) {
	fits := body == 0
	switch answer.opcode {
	case opQuit, opQuitQuiet, opNoop, opVersion:
	case opFlush, opFlushQuiet:
		fits = key == 0 && body == int64(extras) && (extras == 0 || extras == 4)
	case opVerbosity:
		fits = key == 0 && body == 4 && extras == 4
	case opStat:
		fits = body == int64(key)
	default:
		answer.status = statusUnknown
		n.conn.Answer(answer)
		n.unwanted = body
		return headerSize, nil
	}
	if !fits {
		return n.breakOff(answer, statusInvalid)
	}
	taken := headerSize + int(body)
	if len(b) < taken {
		return 0, nil
	}
	args := b[headerSize:taken]
	switch answer.opcode {
	case opQuitQuiet:
		n.quit()
		return taken, nil
	case opQuit:
		n.quit()
	case opVersion:
		if answer.value = version; store.Ready(n.s.cfg.Store) != nil {
			answer.status = statusUnavailable
		}
	case opFlush, opFlushQuiet:
		if !n.s.cfg.AllowFlush {
			answer.status = statusNotAllowed
			break
		}
		if len(args) > 0 && binary.BigEndian.Uint32(args) != 0 {
			answer.status = statusInvalid
			break
		}
		n.now = op{order: order{command: Flush}}
		n.now.answer, n.now.quiet, n.now.short = (*op).appendBinary, answer.opcode == opFlushQuiet, answer
		n.do()
		return taken, nil
	case opStat:
		n.binaryStats(string(args), answer)
		return taken, nil
	}
	n.conn.Answer(answer)
	return taken, nil
}

// binaryStats answers a STAT: a message for each figure, and one without a key.
func (n *session) binaryStats(what string, answer short) {
	if what == "reset" {
		n.s.resetFigures()
		n.conn.Answer(answer)
		return
	}
	var all []byte
	if !n.s.group(what, func(name, value string) {
		all = answer.appendHeader(all, 0, len(name), len(value), 0)
		all = append(append(all, name...), value...)
	}) {
		answer.status = statusNotFound
	}
	if len(all) > 0 {
		n.conn.Answer(words(all))
	}
	n.conn.Answer(answer)
}

// A short is an answer without a key. With a status, its value is what that means.
type short struct {
	opcode byte
	opaque uint32
	status uint16
	value  string
}

// AppendAnswer implements [serve.Answer].
func (s short) AppendAnswer(dst []byte) []byte {
	if s.status != statusOK {
		s.value = statusText(s.status)
	}
	return append(s.appendHeader(dst, 0, 0, len(s.value), 0), s.value...)
}

// appendHeader appends the header of an answer with such parts.
func (s *short) appendHeader(dst []byte, extras, key, value int, version uint64) []byte {
	dst = append(dst, binaryResponse, s.opcode, byte(key>>8), byte(key), byte(extras), 0)
	dst = binary.BigEndian.AppendUint16(dst, s.status)
	dst = binary.BigEndian.AppendUint32(dst, uint32(extras+key+value))
	dst = binary.BigEndian.AppendUint32(dst, s.opaque)
	return binary.BigEndian.AppendUint64(dst, version)
}

// appendBinary appends the answer of the binary protocol.
func (o *op) appendBinary(dst []byte, out *outcome) []byte {
	get := o.command.gets()
	if o.quiet && (get && out.err == wire.NotOK || !get && out.err == nil) {
		return dst
	}
	s := o.short
	s.status = o.binaryStatus(out.err)
	switch {
	case s.status == statusNotFound && o.withKey:
		return append(s.appendHeader(dst, 0, len(o.key), 0, 0), o.key...)
	case s.status != statusOK:
		return s.AppendAnswer(dst)
	}
	switch o.command {
	case Get, GetAndTouch, Touch:
		var key, value []byte
		if o.withKey {
			key = o.key
		}
		if get {
			value = out.Value
		}
		dst = s.appendHeader(dst, 4, len(key), len(value), out.Version)
		dst = binary.BigEndian.AppendUint32(dst, out.Flags)
		return append(append(dst, key...), value...)
	case Increment, Decrement:
		return binary.BigEndian.AppendUint64(s.appendHeader(dst, 0, 0, 8, out.Version), out.number)
	}
	return s.appendHeader(dst, 0, 0, 0, out.Version)
}

// binaryStatus is the binary protocol's for what came of the command.
func (o *op) binaryStatus(err error) uint16 {
	switch err {
	case nil:
		return statusOK
	case wire.NotOK:
		switch o.command {
		case Append, Prepend:
			return statusNotStored
		case Flush: // the store does not allow it
			return statusNotAllowed
		}
		return statusNotFound
	case wire.MatchingSession, wire.OtherVersion:
		return statusExists
	case wire.DataRange:
		return statusTooLarge
	case errGrown:
		return statusNotStored
	case errNumber:
		return statusNotANumber
	case store.ErrFull:
		return statusNoMemory
	}
	return statusUnavailable
}
