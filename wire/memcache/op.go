package memcache

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// An op is an order of a client, what came of it, and how to say that.
type op struct {
	s *Server
	storeCommand
	outcome
	replyFormat
	arrival  time.Time
	lease    budget.Lease // on the Work pool
	requests *budget.Pool
	admitted int          // bytes of requests that pay for the value
	record   *wire.Record // what a work has found or stored; its version is final after the commit
}

// A form is how the client wants to hear of the outcome. Only the fields of its protocol are set.
type replyFormat struct {
	// answer appends the answer to an outcome, which need not be that of the op. When the order has failed, what else
	// the op refers to may be gone.
	appendReply func(*op, []byte, *outcome) []byte
	quiet       bool // noreply, the flag q or a quiet opcode: some answers are left out

	versions bool         // text: gets and gats
	end      bool         // text: END follows
	failed   *atomic.Bool // text: for a get of several keys: whether one of them has failed

	binaryReply      // binary: opcode and opaque
	withKey     bool // binary: the answer has the key

	rawKey    []byte // meta: the key as the client has written it
	metaFlags []byte // meta: the flags, as they are in the request
}

// AppendAnswer implements [serve.Answer].
func (o *op) AppendAnswer(dst []byte) []byte {
	o.requests.Give(o.admitted)
	o.s.count(o.command, o.outcome.err, o.arrival)
	return o.appendReply(o, dst, &o.outcome)
}

// AppendFailure implements [serve.Request].
func (o *op) AppendFailure(dst []byte) []byte {
	o.requests.Give(o.admitted)
	o.s.count(o.command, wire.Disconnected, o.arrival)
	return o.appendReply(o, dst, &outcome{err: wire.Disconnected})
}

// An op is a [keyspace.Order].

// do executes the order in n.now, after all earlier orders of the connection.
func (s *session) dispatch() {
	o := &s.current
	o.s, o.arrival, o.maxValue = s.server, s.conn.Arrival(), s.server.cfg.MaxValue
	o.lease, o.requests = s.conn.Budget().Work.Lease(), s.conn.Budget().Requests
	if s.admit(o) {
		keyspace.Dispatch(s.server.engine, s.conn, o)
	} else {
		s.refuseWithError(store.ErrFull)
	}
	s.current = op{}
}

// admit waits for the memory for a large value and the store's copy of it, and reports whether it has got it.
func (s *session) admit(o *op) bool {
	size := 2 * len(o.value)
	if size <= budget.Allowance {
		return true
	}
	if s.conn.Admit(o.requests, size) != nil {
		return false
	}
	o.admitted = size
	return true
}

// Lease implements [keyspace.Order].
func (o *op) Lease() *budget.Lease { return &o.lease }

// Request implements [keyspace.Order].
func (o *op) Request() (store.Request, bool) { return o.storeCommand.request() }

// Heard implements [keyspace.Order].
func (o *op) OnResult(r store.Result) { o.set(o.outcomeOf(r)) }

// Do implements [keyspace.Order].
func (o *op) Do(ctx context.Context) { o.OnTxnDone(o.s.engine.Do(ctx, o.newTxn())) }

// Work implements [keyspace.Order].
func (o *op) Txn() *keyspace.Txn {
	if o.command == Flush || o.oversized {
		return nil
	}
	return o.newTxn()
}

// newTxn returns a work that executes the order.
func (o *op) newTxn() *keyspace.Txn {
	name := store.Name{Key: string(o.key)}
	w := &keyspace.Txn{Writes: o.Writes(), Brief: !o.needsValue(), Memory: &o.lease}
	w.Run = func(tx *keyspace.Tx) (err error) {
		o.outcome, o.record, err = o.run(tx, name)
		// The response must be paid for even if another work of the batch has read the value.
		if size := 2 * o.Size(); err == nil && size > o.lease.Used() {
			err = o.lease.Grow(size - o.lease.Used())
		}
		if err == budget.ErrBusy {
			o.outcome, o.record = outcome{}, nil
		}
		return err
	}
	if !o.isBlind() {
		w.Names = []store.Name{name}
	}
	return w
}

// Worked implements [keyspace.Order].
func (o *op) OnTxnDone(err error) {
	out := o.outcome
	if out.Version, out.err = 0, err; err == nil && o.record != nil {
		out.Version = o.record.Version
	}
	o.set(out)
}

// Writes implements [keyspace.Order].
func (o *op) Writes() bool { return o.command != Get }

// InDoubt implements [keyspace.Order].
func (o *op) InDoubt() bool { return o.outcome.err == wire.Disconnected }

// set takes the outcome. A collection is nothing that memcached's clients can see.
func (o *op) set(out outcome) {
	switch out.err = o.s.engine.Status(o.command.String(), out.err, errNumber, errResultTooLarge, budget.ErrTooLarge); out.err {
	case wire.OtherType:
		out.err = wire.NotOK
	case budget.ErrBusy, budget.ErrTooLarge, keyspace.ErrMemoryLimit, keyspace.ErrTooLarge:
		out.err = store.ErrFull // Nothing has changed.
	}
	o.outcome = out
}

// Size implements [keyspace.Order].
func (o *op) Size() int {
	if !o.command.returnsValue() {
		return 0
	}
	return len(o.outcome.Value)
}

// Free implements [keyspace.Order].
func (o *op) Free() {
	o.outcome.Value, o.record = nil, nil
	o.lease.Release()
}

// Own implements [keyspace.Order].
func (o *op) Own(keep func(parts ...[]byte) []byte) (overhead int) {
	kept := keep(o.key, o.value, o.rawKey, o.metaFlags)
	for _, part := range []*[]byte{&o.key, &o.value, &o.rawKey, &o.metaFlags} {
		size := len(*part)
		*part, kept = kept[:size:size], kept[size:]
	}
	return 0
}
