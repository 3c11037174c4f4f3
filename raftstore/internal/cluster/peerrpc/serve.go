package peerrpc

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

const (
	messageTimeout = 10 * time.Second // to finish a message, and to take an answer
	readTimeout    = 5 * time.Second  // for a read that a follower forwarded
	memberTimeout  = 60 * time.Second // for a change of membership

	MaxMemberRequests = 64 // questions about membership under way on a connection; they may be as long as an ADD
)

// A Service answers other nodes. Make one with [NewService].
type Service struct {
	Options
	server *serve.Server
	limits sessionLimits
}

// Options are what a Service needs.
type Options struct {
	Replica func() *replica.Replica // the present one
	Tasks   *sync.WaitGroup         // has changes of membership, which may go on when the Service is closed
	// Member answers a question about membership with what JSON can carry. It may wait for Raft.
	Member  func(ctx context.Context, from serverid.ID, op wire.Op, payload []byte) (any, error)
	Logger  *slog.Logger
	PeerLog *ratelog.Logger // of what the peer port hears
}

// NewService makes a Service.
func NewService(o Options) *Service {
	s := &Service{Options: o}
	s.server, _ = serve.New(serve.Config{
		MaxMessage: wire.Size(maxPayload),
		Inline:     true,
		Logger:     o.Logger.With("port", "peer"),
		// A node that has gone mad has 32 connections at most: it leaves room for the requests of others.
		Limits: serve.Limits{RequestTimeout: memberTimeout, MaxInFlight: maxInFlight, MaxRequests: 64 * maxInFlight,
			MessageTimeout: messageTimeout, WriteTimeout: messageTimeout},
	})
	return s
}

// Close ends the connections, and waits for the reads under way.
func (s *Service) Close() { s.server.Close() }

// Serve answers the requests of another node, from, on one connection, which is for the node to, if that is not empty.
func (s *Service) Serve(nc net.Conn, from, to serverid.ID) {
	_ = s.server.ServeSession(nc, func(c *serve.Conn) serve.Session {
		c.ForMany()
		return &session{Service: s, from: from, to: to, remote: nc.RemoteAddr().String(), conn: c,
			member: make(chan struct{}, MaxMemberRequests)}
	})
}

// A session has the requests of one connection.
type session struct {
	*Service
	from, to serverid.ID // to may be empty
	remote   string
	conn     *serve.Conn
	count    uint64        // of requests, none of which waits for another
	member   chan struct{} // one element for each question about membership under way
}

// Next implements [serve.Session].
func (s *session) Next(b []byte) (taken int, err error) {
	var m wire.Message
	if taken, err = requests.Parse(&m, b); taken == 0 || err != nil {
		return 0, err
	}
	n := s.Replica()
	if s.to != "" && s.to != n.ID { // it has become another server since
		return 0, io.EOF
	}
	r := &request{session: s, n: n, uid: m.UID, op: m.Op}
	if r.dispatch(m.Payload); r.do == nil {
		s.conn.Answer(r)
	} else {
		s.count++
		s.conn.Begin(r, s.count)
	}
	return taken, nil
}

// A request is one of another node, with its answer.
type request struct {
	serve.Call
	*session
	n    *replica.Replica
	uid  uint32
	op   wire.Op
	do   func(context.Context) // nil: it was answered at once
	code byte
	body []byte
}

// Do implements [serve.Request].
func (r *request) Do(ctx context.Context) { r.do(ctx) }

// AppendAnswer implements [serve.Answer].
func (r *request) AppendAnswer(dst []byte) []byte { return r.append(dst, r.code, r.body) }

// AppendFailure implements [serve.Request].
func (r *request) AppendFailure(dst []byte) []byte { return r.append(dst, CodeLost, nil) }

func (r *request) append(dst []byte, code byte, body []byte) []byte {
	return wire.AppendParts(dst, &wire.Message{Response: true, UID: r.uid, Op: r.op, Payload: body}, []byte{code})
}

// answer has a request answered with what it came to.
func (r *request) respond(body []byte, err error) {
	r.code, r.body = byte(wire.OK), body
	if err != nil {
		r.code, r.body = codeOf(err)
	}
}

// take answers a request that can be answered at once. For any other it sets do.
func (r *request) dispatch(payload []byte) {
	switch {
	case r.op >= OpWrite+opCount:
		r.code, r.body = CodeUnknown, []byte("this node's version does not know the request: start a later one")
	case !isAuthorized(r.n, r.from, r.op):
		r.PeerLog.WarnOf(r.from.Name(), "peer port: request refused: the node is not a member", "remote", r.remote,
			"from", r.from)
		if r.forLeader() { // its clients' requests are asked again, since the node may become a member
			r.respond(nil, batch.ErrRetry)
		} else {
			r.respond(nil, errs.Refuse("this node is not a member"))
		}
	case r.op == OpTerm:
		r.respond(binary.BigEndian.AppendUint64(nil, r.n.Raft.Term()), nil)
	case r.op == OpClock:
		r.respond(r.n.AppendClocks(nil, payload), nil)
	case !r.forLeader():
		payload = r.Keep(payload)
		r.do = func(ctx context.Context) { r.handleMembership(ctx, payload) }
	case !r.n.Leads():
		r.respond(nil, batch.ErrRetry)
	case r.op == OpWrite:
		r.write(r.Keep(payload))
	default:
		r.read(payload)
	}
}

// forLeader tells whether the request is one of the node's clients, which the leader answers.
func (r *request) forLeader() bool {
	return r.op == OpWrite || r.op == OpRead || r.op == OpReadAll || r.op == OpIndex
}

// write submits operations that another node has taken from its clients, under the identities that came with them.
func (r *request) write(payload []byte) {
	ops, err := parseWrite(payload, r.n.Level()) // a follower may have applied a new level before this node
	if err != nil {
		r.respond(nil, err)
		return
	}
	if ops[0].Kind == entry.Session && !r.limits.allow(r.from) {
		r.PeerLog.WarnOf(r.from.Name(), "peer port: request refused: the node opens too many client sessions", "remote",
			r.remote, "from", r.from)
		r.respond(nil, batch.ErrRetry)
		return
	}
	if delay := r.n.Turns.Delay(ops); delay != nil {
		r.Waits = true
		r.do = func(ctx context.Context) {
			_ = delay.Wait(ctx) // Reservations only affect timing, so the write goes ahead in any case.
			r.submit(ops, delay)
		}
		return
	}
	over := r.n.Turns.BlockingTurn(r.from, ops)
	r.Waits = over != nil
	r.do = func(context.Context) {
		if over != nil {
			<-over // soon: a turn does not last long
		}
		r.submit(ops, nil)
	}
}

func (r *request) submit(ops []entry.Op, delay *reservation.Delay) {
	r.n.Batcher.Submit(ops, func(results []entry.Result, err error) {
		delay.Done()
		r.n.Turns.Release(r.from, ops) // or was refused: others may go on
		r.respond(appendResults(nil, results), err)
		r.Finish()
	})
}

// read answers a question for a read index at once where the term proof that comes with it is enough. All else may take
// a while.
func (r *request) read(payload []byte) {
	proof, rest, ok := replica.ParseTermProof(payload)
	var changes []state.Name
	readAt := func(at replica.ReadIndex) (body []byte, err error) {
		body = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, at.Index), at.Time)
		if len(rest) > 0 && rest[0] == wantLevel {
			body = append(body, byte(at.Level))
			if len(rest) > 1 && rest[1] == wantHash && at.Hash != 0 {
				body = binary.BigEndian.AppendUint64(body, at.Hash)
			}
		}
		return body, nil
	}
	if ok && r.op == OpIndex {
		if at, proven := r.n.ProvenIndex(proof); proven {
			r.respond(readAt(at))
			return
		}
	}
	rest = r.Keep(rest)
	switch {
	case !ok, r.op == OpIndex:
	case r.op == OpRead:
		var q replica.Query
		q, ok = parseQuery(rest)
		readAt = func(at replica.ReadIndex) ([]byte, error) {
			d, err := r.n.Read(q, at.Time)
			return appendFound(nil, at.Time, &d), err
		}
	default:
		var q replica.QueryAll
		q, ok = parseQueryAll(rest)
		changes = q.Changes()
		readAt = func(at replica.ReadIndex) ([]byte, error) {
			all, err := r.n.ReadAll(q, at.Time)
			return appendFoundAll(nil, at.Time, all), err
		}
	}
	if !ok {
		r.respond(nil, errors.New("malformed request"))
		return
	}
	r.Waits = true
	r.do = func(ctx context.Context) {
		if changes != nil {
			r.n.Turns.Take(ctx, r.from, changes)
		}
		at, err := r.readIndex(ctx, proof)
		var body []byte
		if err == nil {
			body, err = readAt(at)
		}
		if err != nil || r.HasRoom(len(body)) { // otherwise it is done again when there is room
			r.respond(body, err)
			r.Finish()
		}
	}
}

// readIndex is that of a follower's read. Where the term proof is not enough, this node makes sure that it leads.
func (r *request) readIndex(ctx context.Context, proof replica.TermProof) (replica.ReadIndex, error) {
	if at, ok := r.n.ProvenIndex(proof); ok {
		return at, nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	at, err := r.n.ReadIndex(ctx)
	if ctx.Err() != nil {
		err = batch.ErrRetry
	}
	return at, err
}

// handleMembership answers a question about membership, if not too many are under way.
func (r *request) handleMembership(ctx context.Context, payload []byte) {
	select {
	case r.member <- struct{}{}:
	default:
		r.respond(nil, batch.ErrRetry)
		r.Finish()
		return
	}
	r.Tasks.Go(func() {
		defer func() { <-r.member }()
		out, err := r.Member(ctx, r.from, r.op, payload)
		var body []byte
		if err == nil {
			body, err = json.Marshal(out)
		}
		r.respond(body, err)
		r.Finish()
	})
}
