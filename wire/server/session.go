package server

import (
	"context"
	"errors"
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// operations are the store's names of the protocol's operations, by their index.
var operations = [wire.ClientOps]store.Op{store.Add, store.Get, store.Remove, store.Have, store.Load, store.Put,
	store.Erase, store.Clear}

// A session reads the requests of one connection.
type session struct {
	s    *Server
	conn *serve.Conn
	now  reply // to the request that Next has taken, when the answer is known at once

	apart uint64 // counts requests that wait for no other

	farewell atomic.Uint64 // 1 + the uid of the HAVE that is to be answered again before the server stops; 0: none
}

// Announcement implements [serve.Announcer].
func (n *session) Announcement() serve.Answer {
	uid := n.farewell.Load()
	if uid == 0 {
		return nil
	}
	return farewell(uid - 1)
}

// abilities are the first answer to the HAVE of wire.Farewell that has this uid.
type abilities struct {
	s       *Server
	uid     uint32
	arrival time.Time
}

// AppendAnswer implements [serve.Answer].
func (a abilities) AppendAnswer(dst []byte) []byte {
	a.s.count(wire.OpHave, wire.NotOK, a.arrival)
	ops := byte(0)
	if a.s.rules.State {
		ops = wire.StateOpsNow
	}
	m := wire.Message{Response: true, UID: a.uid, Op: wire.OpHave, Payload: []byte{byte(wire.NotOK), ops}}
	return wire.AppendMessage(dst, &m)
}

// A farewell is the second answer to the HAVE of wire.Farewell that has this uid.
type farewell uint32

// AppendAnswer implements [serve.Answer].
func (uid farewell) AppendAnswer(dst []byte) []byte {
	m := wire.Message{Response: true, UID: uint32(uid), Op: wire.OpHave, Payload: []byte{byte(wire.Disconnected)}}
	return wire.AppendMessage(dst, &m)
}

// Next implements [serve.Session].
func (n *session) Next(b []byte) (taken int, err error) {
	var m wire.Message
	if taken, err = n.s.rules.Parse(&m, b); taken == 0 || err != nil {
		if err == wire.ErrVersion && b[0] != 0 { // no version of this protocol has another first byte
			err = serve.WrongProtocol("distcache's protocol", serve.DetectProtocol(b))
		}
		return 0, err
	}
	s := n.s
	n.now.uid, n.now.op, n.now.id, n.now.arrival = m.UID, m.Op, wire.Identity{}, n.conn.Arrival()
	if m.Op == wire.OpHave && string(m.Payload) == wire.Farewell {
		n.farewell.Store(uint64(m.UID) + 1)
		n.conn.ForMany() // only proxies ask for this
		n.conn.Answer(abilities{s, m.UID, n.now.arrival})
		return taken, nil
	}
	if m.Op == wire.OpHave && s.guiding != nil && string(m.Payload) == wire.WhomToAsk {
		n.conn.Answer(s.guide(m.UID))
		return taken, nil
	}
	if err = n.handle(&m); err == nil {
		return taken, nil
	}
	var ok bool
	if n.now.status, ok = err.(wire.Status); !ok {
		return 0, err
	}
	n.conn.Answer(&n.now)
	return taken, nil
}

// handle has a request carried out. An error is a status to answer, or corruption.
func (n *session) handle(m *wire.Message) (err error) {
	s := n.s
	if m.Op == wire.OpOnce {
		if n.now.id, m.Op, m.Payload, err = wire.ParseOnce(m.Payload); err != nil {
			return err
		}
		if s.registrar == nil || !m.Op.Writes() {
			return wire.UnknownRequest
		}
		n.now.op = m.Op
	}
	if m.Op.Index() == wire.ClientOps {
		return n.handleLater(m)
	}
	r, err := s.parse(m)
	if err != nil {
		return err
	}
	key := maphash.Bytes(s.seed, r.ID)
	if n.now.id.Client != 0 || s.prompt == nil || !s.prompt.NonBlocking(r.Op) || n.conn.MustBegin(key) {
		n.begin(r, key)
		return nil
	}
	ctx := n.conn.NewContext()
	n.now.set(store.Do(ctx, s.cfg.Store, &r))
	ctx.Cancel()
	n.conn.Answer(&n.now)
	n.now.Result = store.Result{}
	return nil
}

// parse reads a request. An error is a status to answer, or corruption.
func (s *Server) parse(m *wire.Message) (r store.Request, err error) {
	r = store.Request{Op: operations[m.Op.Index()], ID: m.Payload}
	switch m.Op {
	case wire.OpAdd:
		r.ID, r.Data, r.Timeout, err = wire.ParseAdd(m.Payload)
		r.Timeout = max(r.Timeout, s.cfg.MinTimeout)
	case wire.OpLoad:
		var value bool
		r.ID, value, err = wire.ParseLoad(m.Payload)
		r.Brief = !value
	case wire.OpStore:
		var p wire.Record
		r.ID, p, r.If, err = wire.ParseStore(m.Payload)
		r.Data, r.Timeout, r.Flags, r.KeepExpiry = p.Value, p.Timeout, p.Flags, p.KeepExpiry
	case wire.OpErase:
		r.ID, r.If, err = wire.ParseErase(m.Payload)
	case wire.OpClear:
		if len(r.ID) > 0 {
			err = wire.ErrState
		} else if !s.cfg.AllowClear {
			err = wire.NotOK
		}
	default:
		err = wire.CheckID(r.ID)
	}
	if err == nil && (r.Op == store.Load || r.Op == store.Put || r.Op == store.Erase) && s.private(r.ID) {
		err = errPrivate
	}
	return r, err
}

// begin has the request carried out while the connection goes on. Ids whose keys are the same are taken for one, which
// does no harm.
func (n *session) begin(r store.Request, key uint64) {
	w := &request{reply: n.now, Request: r}
	kept := w.Keep(r.ID, r.Data)
	w.ID, w.Data = kept[:len(r.ID)], kept[len(r.ID):]
	w.Batch = w.batchKind()
	n.conn.Begin(w, key)
}

// A request is one that is carried out while its connection goes on.
type request struct {
	serve.Call
	store.Request
	reply
	behind []serve.Request // which are carried out together with this one, in order
}

// Do implements [serve.Request].
func (r *request) Do(ctx context.Context) {
	switch s := r.s; {
	case s.async != nil:
		s.async.Start(&r.Request, r.Deadline(), r)
	case len(r.behind) > 0 && r.Request.Op.Changes():
		r.changeAll(ctx)
	default:
		ctx = r.once(ctx)
		same := r.behind
		r.behind = nil // if there is no room for the answer, r is carried out again
		result := store.Do(ctx, s.cfg.Store, &r.Request)
		for ok := r.done(result); ok && len(same) > 0; same = same[1:] {
			ok = same[0].(*request).done(result)
		}
	}
}

// Done implements [store.Completion].
func (r *request) Done(result store.Result) { r.done(result) }

// done answers the request. The result is false if there is no room for the answer: then the request, and those behind
// it, will be carried out again.
func (r *request) done(result store.Result) bool {
	if !r.HasRoom(len(result.Data)) {
		return false
	}
	r.set(result)
	r.Finish()
	return true
}

// A reply is what there is to say to a request.
type reply struct {
	s       *Server
	uid     uint32
	op      wire.Op
	id      wire.Identity // of a write that came in a ONCE
	status  wire.Status
	arrival time.Time
	store.Result
}

// once gives a store the identity of a write that came in a ONCE.
func (r *reply) once(ctx context.Context) context.Context {
	if r.id.Client == 0 {
		return ctx
	}
	return store.Once(ctx, r.id)
}

// fromLater tells whether the client knows the statuses that came after the first release.
func (r *reply) fromLater() bool { return r.id.Client != 0 || r.op.Index() == wire.ClientOps }

// set makes a reply of what a store returned.
func (r *reply) set(result store.Result) {
	r.status, r.Result = wire.OK, result
	switch {
	case result.Err != nil && r.fromLater() && errors.Is(result.Err, store.ErrFull):
		r.status = wire.Full
	case result.Err != nil:
		var loud bool
		if r.status, loud = statusOf(result.Err); loud {
			r.s.badStore.Warn("store failed", "operation", r.op.String(), "error", result.Err)
		}
		if r.op == wire.OpGet && r.status != wire.NotOK { // clients take any other status for a session's data
			r.status = wire.Disconnected
		}
	case r.op == wire.OpLoad && len(r.Data) > wire.MaxValue: // a READ has it
		r.status = wire.DataRange
	case r.op == wire.OpGet && (len(r.Data) == 0 || len(r.Data) > wire.MaxPayload):
		r.s.badStore.Warn("session not sent: no message holds it", "bytes", len(r.Data))
		r.status = wire.Disconnected
	}
}

// AppendAnswer implements [serve.Answer].
func (r *reply) AppendAnswer(dst []byte) []byte { return r.append(dst, r.status) }

// AppendFailure implements [serve.Request].
func (r *reply) AppendFailure(dst []byte) []byte { return r.append(dst, wire.Disconnected) }

func (r *reply) append(dst []byte, status wire.Status) []byte {
	r.s.count(r.op, status, r.arrival)
	var buf [wire.StateOverhead]byte
	head := buf[:0]
	m := wire.Message{Response: true, UID: r.uid, Op: r.op}
	if r.id.Client != 0 {
		m.Op = wire.OpOnce
	}
	switch {
	case status != wire.OK:
		head = append(head, byte(status))
	case r.op == wire.OpGet:
		m.Payload = r.Data
	case r.op == wire.OpLoad:
		head = wire.AppendLoaded(head, &wire.Record{Flags: r.Flags, Timeout: r.Timeout, Version: r.Version})
		m.Payload = r.Data
	case r.op == wire.OpStore, r.op == wire.OpChange, r.op == wire.OpRegister:
		head = wire.AppendStored(head, r.Version)
	default:
		head, m.Payload = append(head, byte(wire.OK)), r.Data
	}
	return wire.AppendParts(dst, &m, head)
}

// statusOf is what to tell the client about a store's error, and whether the log should hear of it.
func statusOf(err error) (status wire.Status, loud bool) {
	if errors.As(err, &status) {
		return status, false
	}
	return wire.Disconnected, !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded)
}
