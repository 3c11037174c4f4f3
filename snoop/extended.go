package snoop

import (
	"encoding/binary"
	"strings"

	"github.com/distcache/distcache/wire"
)

// operations is the number of all operations that clients send.
const operations = wire.UserOps + wire.StateOpsNow

// indexOf numbers them from 0.
func indexOf(op wire.Op) int { return int(op.Class())*wire.UserOps + int(op&0xff) }

// opAt is the operation with a number.
func opAt(i int) wire.Op {
	if i < wire.UserOps {
		return wire.Op(i)
	}
	return wire.ClassState.Op(uint8(i - wire.UserOps))
}

// OpNamed is the operation with a name, in capitals or not. A ONCE has the name of the write in it.
func OpNamed(name string) (op wire.Op, known bool) {
	for i := range operations {
		if op := opAt(i); op != wire.OpOnce && op.String() != unknown && strings.EqualFold(name, op.String()) {
			return op, true
		}
	}
	return 0, false
}

var unknown = wire.Op(1 << 15).String()

// unwrapped is the write in a ONCE, and its number there. Any other message is as it was.
func unwrapped(m *message) (*message, uint64, error) {
	if m.Op != wire.OpOnce {
		return m, 0, nil
	}
	id, op, payload, err := wire.ParseOnce(m.payload)
	if err != nil {
		return nil, 0, err
	}
	if !op.Writes() { // the server refuses it
		return m, id.Number, nil
	}
	in := *m
	in.Op, in.payload, in.size = op, payload, m.size-wire.OnceOverhead
	return &in, id.Number, nil
}

// readExtendedRequest is readRequest of an operation that came after the first release. Of several records it tells of the first:
// the decoder keeps no more of them. What the server will refuse is read as far as possible.
func (l *messageLine) readExtendedRequest(m *message) (id []byte) {
	kept, rest := m.payload, []byte(nil)
	switch m.Op {
	case wire.OpRead:
		if len(kept) > 0 {
			l.brief = kept[0]&1 == 0
			l.db, id, rest, _ = wire.ParseName(kept[1:])
			l.others = len(rest) > 0
		}
	case wire.OpScan:
		l.db, _, _, id, _ = wire.ParseScan(kept)
	case wire.OpChange:
		id = l.readPart(m)
	}
	l.id = newSessionID(id, len(id))
	return id
}

// parts are what parts do, in words.
var parts = [...]string{wire.DoCheck: "check", wire.DoStore: "store", wire.DoErase: "erase", wire.DoEmpty: "empty"}

// readPart reads the first part of a CHANGE. A large value may not be there.
func (l *messageLine) readPart(m *message) (key []byte) {
	p, rest, err := wire.ParsePart(m.payload, 0)
	if int(p.Do) >= len(parts) {
		return nil
	}
	l.db, l.part, l.record, l.cond = p.DB, parts[p.Do], p.Record, p.If
	l.record.Value = nil // a secret, and the decoder's
	l.others = len(rest) > 0
	if p.Do != wire.DoStore {
		return p.Key
	}
	at := 3 + 1 + len(p.Key) + 4 + 8 // of the value's length
	if p.If.If == wire.IfVersion {
		at += 8
	}
	if err == nil || len(m.payload) >= at+4 {
		l.data = int(binary.BigEndian.Uint32(m.payload[at:]))
		l.others = m.size > at+4+l.data
	}
	return p.Key
}

// readExtendedResponse is readResponse of an operation that came after the first release.
func (l *messageLine) readExtendedResponse(m *message) {
	l.status = wire.Disconnected // as an empty answer is
	if len(m.payload) > 0 {
		l.status = wire.Status(m.payload[0])
	}
	switch {
	case l.status != wire.OK:
	case l.op == wire.OpChange:
		l.record.Version, _ = wire.ParseStored(m.payload)
	case l.op == wire.OpRead, l.op == wire.OpScan:
		l.data = m.size - 1
	}
}
