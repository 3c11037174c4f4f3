package snoop

import (
	"bytes"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
)

// A connTracer decodes the traffic of one connection and queues output lines for it. It is not safe for concurrent use,
// and must receive a request's bytes before the response's. Callers supply all timestamps.
type connTracer struct {
	cfg   *Config
	queue *queue
	tally *tally

	conn          uint64
	since         time.Time
	decoders      [2]*decoder
	faultReported [2]bool // faultReported is true for a direction whose protocol violation has been printed.
	messages      [2]uint64
	requests      matcher
	line          []byte
}

// payloadPrefixBytes is how many bytes the decoder keeps from the start of each payload. It is enough for the fixed
// fields, the longest key and the keyspace notifications, which precede the value. If Config.Data is set, the decoder
// keeps whole payloads instead.
const payloadPrefixBytes = maxFixedBytes + wire.MaxWideKey + codec.MaxNotifications

// maxFixedBytes exceeds the size of the fixed fields before the first value of any message, including a wrapper's.
const maxFixedBytes = 128

func newConnTracer(cfg *Config, queue *queue, tally *tally, conn uint64, now time.Time) *connTracer {
	keep := payloadPrefixBytes
	if cfg.Data {
		keep = framing.MaxLaterPayload
	}
	requests, answers := wire.Requests.WithState(), wire.Responses.WithState()
	return &connTracer{
		cfg: cfg, queue: queue, tally: tally, conn: conn, since: now,
		decoders: [2]*decoder{toServer: newDecoder(requests, keep), toClient: newDecoder(answers, keep)},
	}
}

// opened prints that the connection was opened, unless filters suppress connection lines.
func (w *connTracer) opened(client, listener string) {
	if w.showsConnections() {
		w.put(&opened{w.place("open", w.since), client, listener})
	}
}

// bytes decodes p, the bytes just read in the direction dir, and prints any completed messages. The parameter "at" is
// the time of the read.
func (w *connTracer) bytes(dir direction, p []byte, at time.Time) {
	w.tally.passed(dir, len(p))
	w.decoders[dir].feed(p, func(m *message) error { return w.found(dir, m, at) })
	w.fault(dir, at)
}

// end handles EOF in the direction dir. If the stream ended in the middle of a message, end prints a protocol
// violation.
func (w *connTracer) end(dir direction, at time.Time) {
	w.decoders[dir].end()
	w.fault(dir, at)
}

// closed updates the statistics when the connection ends, and prints a line about the close unless output filters
// suppress it.
func (w *connTracer) closed(reason string, at time.Time) {
	w.tally.count(ended, 1)
	w.tally.count(unanswered, w.requests.waiting())
	if !w.showsConnections() {
		return
	}
	there, back := w.decoders[toServer], w.decoders[toClient]
	w.put(&closed{place: w.place("close", at), Reason: reason, Lasted: micros(at.Sub(w.since)),
		Requests: w.messages[toServer], Answers: w.messages[toClient], ToServer: there.offset, ToClient: back.offset,
		Undecoded: there.lost() + back.lost(), Unanswered: w.requests.waiting()})
}

// failed prints that the server could not be reached. No filter suppresses this line.
func (w *connTracer) failed(reason string, at time.Time) {
	w.tally.count(ended, 1)
	w.tally.count(unserved, 1)
	w.put(&failed{w.place("failed", at), reason})
}

func (w *connTracer) place(event string, at time.Time) place {
	return place{timestamp{at}, event, w.conn}
}

// showsConnections reports whether lines about opened and closed connections are printed. Setting Config.Quiet,
// Config.Ops or Config.IDPrefix suppresses these lines.
func (w *connTracer) showsConnections() bool {
	return !w.cfg.Quiet && len(w.cfg.Ops) == 0 && len(w.cfg.IDPrefix) == 0
}

// found adds the decoded message m to the statistics, and prints m if it passes the output filters. It returns an error
// if m's payload is malformed.
func (w *connTracer) found(dir direction, m *message, at time.Time) error {
	l := &messageLine{place: w.place("request", at), dir: dir, uid: m.UID, op: m.Op,
		size: m.size, wire: m.end - m.start}
	var shown bool
	if dir == toServer {
		in, err := l.unwrap(m)
		if err != nil {
			return err
		}
		l.op = in.Op
		id, err := l.readRequest(in, w.cfg.IDPrefix)
		if err != nil {
			return err
		}
		shown = w.matchesFilters(l.op, id)
		w.requests.request(&pendingRequest{uid: m.UID, op: m.Op, write: l.op, id: l.id, shown: shown, at: at})
		w.tally.request(l)
	} else {
		l.Event = "answer"
		a := w.requests.take(m.UID, m.Op)
		if a != nil {
			l.op, l.id = a.write, a.id
		}
		if err := l.readResponse(m); err != nil {
			return err
		}
		if a == nil {
			shown = len(w.cfg.IDPrefix) == 0 && w.matchesFilters(m.Op, nil)
		} else {
			l.matched = true
			l.known = true
			l.latency = at.Sub(a.at)
			shown = a.shown
		}
		w.tally.answer(l)
	}
	w.messages[dir]++
	if w.cfg.Data {
		l.payload = m.payload
	}
	if shown && !w.cfg.Quiet {
		w.put(l)
	}
	return nil
}

// matchesFilters reports whether a message with the given operation and ID passes Config.Ops and Config.IDPrefix.
func (w *connTracer) matchesFilters(op wire.Op, id []byte) bool {
	return (len(w.cfg.Ops) == 0 || slices.Contains(w.cfg.Ops, op)) && bytes.HasPrefix(id, w.cfg.IDPrefix)
}

// fault prints the protocol violation in direction dir, if there is one that has not been printed yet. No filter
// suppresses this line.
func (w *connTracer) fault(dir direction, at time.Time) {
	d := w.decoders[dir]
	if d.fault == nil || w.faultReported[dir] {
		return
	}
	w.faultReported[dir] = true
	w.tally.count(undecodable, 1)
	l := &malformed{place: w.place("malformed", at), Dir: dir, Offset: d.fault.offset, Rule: d.fault.rule.Error()}
	if w.cfg.Data {
		l.Header = d.broken()
	}
	w.put(l)
}

// put formats the line l and queues it for output. If the output queue is full, put drops the line without formatting
// it.
func (w *connTracer) put(l line) {
	if w.queue.full() {
		return
	}
	w.line = w.cfg.append(w.line[:0], l)
	w.queue.put(w.line)
	if cap(w.line) > maxLine {
		w.line = nil
	}
}

// maxLine is the largest line buffer, in bytes, that a connTracer keeps for reuse. A payload dump can need much more.
const maxLine = 4096
