package snoop

import (
	"encoding/binary"
	"encoding/json"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// A direction is one of the two of a connection.
type direction int

const (
	toServer direction = iota
	toClient
)

// shortID is how many bytes of a session id are shown: enough to know it again, too few to use it.
const shortID = 6

// A sessionID is the beginning of a session id, or of a record's key.
type sessionID struct {
	size  int // of the whole
	start [shortID]byte
}

func newSessionID(id []byte, size int) sessionID {
	s := sessionID{size: size}
	copy(s.start[:], id)
	return s
}

func (s *sessionID) shown() []byte { return s.start[:min(s.size, shortID)] }

// A place says what happened, when, and on which connection.
type place struct {
	At    timestamp `json:"time"`
	Event string    `json:"event"`
	Conn  uint64    `json:"conn"` // counted from 1
}

// A line is one line of output: text for people, or itself as a JSON object. The fields of the objects are an interface
// to other programs: new ones may come, none goes.
type line interface {
	text(p style, dst []byte) []byte // appends the line to dst
}

// append appends the line to dst.
func (c *Config) append(dst []byte, l line) []byte {
	if c.Format != JSON {
		return l.text(style(c.Colour), dst)
	}
	b, err := json.Marshal(l)
	if err != nil { // no type here can fail
		panic(err)
	}
	return append(append(dst, b...), '\n')
}

// All lines but the [summary].
type (
	// opened: a client has connected.
	opened struct {
		place
		Client   string `json:"client"`
		Listener string `json:"listener"`
	}
	// exchanged: a request or an answer went by.
	messageLine struct {
		place
		dir     direction
		uid     uint32
		op      wire.Op // with ONCE, that of the write in it
		number  uint64  // of a request that is a ONCE
		db      uint8   // database
		part    string  // what the first part of a CHANGE does
		others  bool    // a READ or CHANGE is about more records than this one
		known   bool    // the session id is known; always true for a request
		id      sessionID
		size    int            // of the payload
		data    int            // of the session data or the record's value in it, 0 for none
		wire    int64          // bytes on the wire
		record  wire.Record    // what an ADD or STORE, or a record's answer, says besides the data
		brief   bool           // a LOAD that does not ask for the value
		cond    wire.Condition // of a STORE or ERASE
		status  wire.Status    // of an answer
		matched bool           // an answer whose request was seen
		latency time.Duration  // since the request
		payload []byte         // with Config.Data
	}
	// malformed: the protocol was broken, and the rest of that direction is not decoded.
	malformed struct {
		place
		Dir    direction `json:"direction"`
		Offset int64     `json:"offset"`
		Rule   string    `json:"rule"`
		Header hexBytes  `json:"header,omitempty"` // of the frame up to the offending byte; with Config.Data
	}
	// failed: the server could not be reached for a client, or the client's handshake failed.
	failed struct {
		place
		Reason string `json:"reason"`
	}
	// closed: a connection is over.
	closed struct {
		place
		Reason     string `json:"reason"`
		Lasted     micros `json:"lasted_us"`
		Requests   uint64 `json:"requests"`
		Answers    uint64 `json:"answers"`
		ToServer   int64  `json:"to_server_bytes"`
		ToClient   int64  `json:"to_client_bytes"`
		Undecoded  int64  `json:"undecoded_bytes"`
		Unanswered int    `json:"unanswered"`
	}
	// dropped: the output was too slow for some lines.
	dropped struct {
		At    timestamp `json:"time"`
		Event string    `json:"event"`
		Lines uint64    `json:"lines"`
	}
)

// readRequest sets what a request's payload says. A request that the server will refuse is read as far as possible; its
// answer tells what is wrong. The id is a part of the payload, or of the beginning of the payload that was kept.
func (l *messageLine) readRequest(m *message) (id []byte, err error) {
	l.known = true
	switch m.Op {
	case wire.OpAdd:
		return l.readAdd(m)
	case wire.OpLoad:
		var value bool
		id, value, err = wire.ParseLoad(m.payload)
		l.brief = !value
	case wire.OpStore:
		id, l.record, l.cond, err = wire.ParseStore(m.payload)
		l.data = m.size - len(m.payload) + len(l.record.Value)
		l.record.Value = nil // a secret, and the decoder's
	case wire.OpErase:
		id, l.cond, err = wire.ParseErase(m.payload)
	case wire.OpClear:
	case wire.OpRead, wire.OpChange, wire.OpScan, wire.OpCount, wire.OpRegister, wire.OpOnce:
		return l.readExtendedRequest(m), nil
	default:
		l.id = newSessionID(m.payload, m.size)
		return m.payload, nil
	}
	l.id = newSessionID(id, len(id))
	if _, refused := err.(wire.Status); refused {
		err = nil
	}
	return id, err
}

func (l *messageLine) readAdd(m *message) (id []byte, err error) {
	if m.size < wire.AddOverhead {
		return nil, wire.ErrShortAdd
	}
	l.record.Timeout = time.Duration(binary.BigEndian.Uint32(m.payload)) * time.Millisecond
	n := uint64(binary.BigEndian.Uint32(m.payload[4:]))
	if n >= uint64(m.size-wire.AddOverhead) {
		return nil, nil // the id length is wrong, so the id is not known
	}
	id = m.payload[wire.AddOverhead:min(len(m.payload), wire.AddOverhead+int(n))]
	l.id = newSessionID(id, int(n))
	l.data = m.size - wire.AddOverhead - int(n)
	return id, nil
}

// readResponse sets what an answer's payload says.
func (l *messageLine) readResponse(m *message) error {
	if l.op.Index() == wire.ClientOps {
		l.readExtendedResponse(m)
		return nil
	}
	payload := m.payload
	if l.op == wire.OpHave && l.id.size > wire.MaxID { // a question about the server, such as wire.Farewell
		payload = payload[:min(1, len(payload))]
	}
	r, err := client.Decode(l.op, payload)
	if err != nil {
		return err
	}
	l.status, _ = r.Err.(wire.Status)
	if r.Data != nil {
		l.data = m.size - len(m.payload) + len(r.Data)
	}
	l.record = wire.Record{Version: r.Version, Timeout: r.Timeout, Flags: r.Flags}
	return nil
}
