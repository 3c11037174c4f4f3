package peerrpc

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// ask sends a request and gives the answer's code and the rest of it.
func (p *Peers) roundTrip(ctx context.Context, to peernet.Peer, op wire.Op, payload []byte) (code byte, body []byte,
	err error) {
	conn, err := p.get(ctx, to)
	if err != nil {
		return 0, nil, err
	}
	return roundTripOn(ctx, conn, op, payload)
}

func roundTripOn(ctx context.Context, conn *client.Conn, op wire.Op, payload []byte) (code byte, body []byte, err error) {
	answer, err := conn.Do(ctx, op, payload)
	if err != nil {
		return 0, nil, err
	}
	if len(answer) == 0 {
		conn.Abort(errors.New("a peer's answer is empty"))
		return 0, nil, wire.ErrCorrupt
	}
	return answer[0], answer[1:], nil
}

// do sends a client's request to the leader; batch.ErrRetry or batch.ErrLost when it has to be asked again,
// batch.ErrFull when there is no room for it.
func (p *Peers) forward(ctx context.Context, to peernet.Peer, op wire.Op, payload []byte) ([]byte, error) {
	conn, err := p.get(ctx, to)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), batch.ErrRetry)
	}
	code, body, err := roundTripOn(ctx, conn, op, payload)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), batch.ErrOutcomeUnknown)
	}
	return body, errorOf(to, code, body)
}

// Call sends a request whose question and answer are JSON.
func (p *Peers) Call(ctx context.Context, to peernet.Peer, op wire.Op, in, out any) error {
	payload, err := json.Marshal(in)
	if err != nil {
		return err
	}
	code, body, err := p.roundTrip(ctx, to, op, payload)
	if err != nil {
		return fmt.Errorf("node at %s: %w", to.Address, err)
	}
	if err := errorOf(to, code, body); err != nil || out == nil {
		return err
	}
	return json.Unmarshal(body, out)
}

// Write has the leader carry out operations: see do.
func (p *Peers) Write(ctx context.Context, leader peernet.Peer, ops []entry.Op) ([]entry.Result, error) {
	payload := getBuffer()
	defer putBuffer(payload)
	*payload = (*payload)[:0]
	for i := range ops {
		*payload = entry.AppendOp(*payload, &ops[i])
	}
	answer, err := p.forward(ctx, leader, OpWrite, *payload)
	if err != nil {
		return nil, err
	}
	return parseResults(answer, len(ops))
}

// Read has the leader answer a read: see do. The time is the leader's: a node that lags may know nothing of it.
func (p *Peers) Read(ctx context.Context, leader peernet.Peer, proof replica.TermProof, q replica.Query) (d state.Data,
	now uint64, err error) {
	payload := getBuffer()
	defer putBuffer(payload)
	*payload = appendQuery(proof.Append((*payload)[:0]), q)
	answer, err := p.forward(ctx, leader, OpRead, *payload)
	if err != nil {
		return d, 0, err
	}
	return parseFound(answer)
}

// ReadAll is read of several records.
func (p *Peers) ReadAll(ctx context.Context, leader peernet.Peer, proof replica.TermProof,
	q replica.QueryAll) (all []state.Data, now uint64, err error) {
	payload := getBuffer()
	defer putBuffer(payload)
	*payload = appendQueryAll(proof.Append((*payload)[:0]), q)
	answer, err := p.forward(ctx, leader, OpReadAll, *payload)
	if err != nil {
		return nil, 0, err
	}
	return parseFoundAll(answer, len(q.Names))
}

// Term asks a node for its term.
func (p *Peers) Term(ctx context.Context, to peernet.Peer, answered func(uint64, error)) (forget func()) {
	parse := func(answer []byte, err error) {
		var term uint64
		switch {
		case err != nil:
		case len(answer) != 1+8:
			err = wire.ErrCorrupt
		default:
			term = binary.BigEndian.Uint64(answer[1:])
		}
		answered(term, err)
	}
	if conn := p.live(to); conn != nil {
		if uid, err := conn.Start(OpTerm, nil, parse); err == nil {
			return func() { conn.Cancel(uid) }
		}
	}
	if !p.spawn(func() {
		conn, err := p.get(ctx, to)
		if err != nil {
			answered(0, err)
			return
		}
		parse(conn.Do(ctx, OpTerm, nil))
	}) {
		answered(0, errs.ErrClosed)
	}
	return func() {} // ctx does that
}

// ReadIndex asks the leader how far a node must have come to answer the reads that wait for this.
func (p *Peers) ReadIndex(ctx context.Context, leader peernet.Peer, proof replica.TermProof) (replica.ReadIndex,
	error) {
	body, err := p.forward(ctx, leader, OpIndex, append(proof.Append(nil), wantLevel, wantHash))
	if err != nil {
		return replica.ReadIndex{}, err
	}
	if len(body) != 16 && len(body) != 17 && len(body) != 25 {
		return replica.ReadIndex{}, wire.ErrCorrupt
	}
	at := replica.ReadIndex{Index: binary.BigEndian.Uint64(body), Time: binary.BigEndian.Uint64(body[8:])}
	if len(body) > 16 {
		at.Level = int(body[16])
	}
	if len(body) > 17 {
		at.Hash = binary.BigEndian.Uint64(body[17:])
	}
	return at, nil
}

// Clock asks a node what time it is. The answer is taken for that of the moment at which it arrives: its clock says no
// less by then, so that a slow answer takes no session's time away.
func (p *Peers) Clock(ctx context.Context, to peernet.Peer) (replica.ClockResponse, error) {
	code, body, err := p.roundTrip(ctx, to, OpClock, replica.ClockRequest)
	a, ok := replica.ParseClocks(body, time.Now())
	if err == nil && (code != byte(wire.OK) || !ok) {
		err = wire.ErrCorrupt
	}
	return a, err
}

// Connected connects to a node, unless it is connected, and gives what is closed when the connection ends.
func (p *Peers) Connected(ctx context.Context, to peernet.Peer) (<-chan struct{}, error) {
	conn, err := p.get(ctx, to)
	if err != nil {
		return nil, err
	}
	return conn.Done(), nil
}

var bufferPool = sync.Pool{New: func() any { return new([]byte) }}

func getBuffer() *[]byte  { return bufferPool.Get().(*[]byte) }
func putBuffer(b *[]byte) { bufferPool.Put(b) }
