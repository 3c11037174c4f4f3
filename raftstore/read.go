package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var _ interface {
	store.Store
	store.NonBlocking
	store.Counter
	store.Guide
} = (*Store)(nil)

// Get returns a session's data; see [store.Store]. What it sees is Config.Reads' choice.
func (s *Store) Get(ctx context.Context, id []byte) (data []byte, err error) {
	result := s.readOne(ctx, &store.Request{Op: store.Get, ID: id})
	return result.Data, result.Err
}

// Have says whether there is a session; see [store.Store]. What it sees is Config.Reads' choice.
func (s *Store) Have(ctx context.Context, id []byte) error {
	return s.readOne(ctx, &store.Request{Op: store.Have, ID: id}).Err
}

// readOne carries out a Get, a Have or a Load.
func (s *Store) readOne(ctx context.Context, r *store.Request) store.Result {
	q, err := queryOf(r)
	if err != nil {
		return store.Result{Err: err}
	}
	d, now, err := s.read(ctx, q)
	if err != nil {
		return store.Result{Err: err}
	}
	return s.readResult(r, &d, now)
}

// queryOf is what a Get, a Have or a Load looks for. The error is NotOK if nothing can have that id.
func queryOf(r *store.Request) (q replica.Query, err error) {
	if r.Op != store.Load {
		return replica.Query{In: state.Sessions, ID: r.ID, Data: r.Op == store.Get}, wire.CheckID(r.ID)
	}
	if wire.CheckKey(r.ID) != nil {
		err = wire.NotOK
	}
	return replica.Query{In: state.Records, ID: r.ID, Data: !r.Brief}, err
}

// readResult is the result of a Get, a Have or a Load that has found an item at about now.
func (s *Store) readResult(r *store.Request, d *state.Data, now uint64) (result store.Result) {
	switch {
	case r.Op == store.Get:
		result.Data, result.Err = s.sealing.Open(state.Sessions, r.ID, d)
	case r.Op == store.Have:
	case d.Type != wire.TypeString:
		result.Err = wire.OtherType
	default:
		record := s.record(d, now)
		result = store.Result{Version: record.Version, Timeout: record.Timeout, Flags: record.Flags}
		if !r.Brief {
			result.Data, result.Err = s.sealing.Open(state.Records, r.ID, d)
		}
	}
	return result
}

// NonBlocking implements [store.NonBlocking]: reads do not wait on a node that is its cluster's only voter, or that
// answers from its own state.
func (s *Store) NonBlocking(op store.Op) bool {
	if !op.Reads() {
		return false
	}
	n := s.node.Load()
	if s.cfg.Reads == ReadLocal {
		return !n.lacks()
	}
	return n.Leads() && (s.cfg.Reads == ReadLeader || n.Raft.SoleVoter())
}

// WhomToAsk implements [store.Guide]: the leader answers writes sooner, and reads too while there are writes. A node
// that answers reads from its own state keeps its clients. Config.Reads is part of the names, so that no client is sent
// to a node that promises less.
func (s *Store) WhomToAsk() (self, better string) {
	n := s.node.Load()
	name := func(id serverid.ID) string { return fmt.Sprint(id, " ", int(s.cfg.Reads)) }
	if leader, ok := n.Raft.Leader(); ok && s.cfg.Reads != ReadLocal {
		return name(n.ID), name(leader.ID)
	}
	return name(n.ID), ""
}

// An inquiry is a read of this node's clients. Its functions keep the answer. They are no interface's, so that the
// answer needs no memory of its own.
type inquiry struct {
	// here answers from a node's own state. What has expired by now is not there.
	here func(n *node, now uint64) error
	// local is here for a node with ReadLocal. lacks tells that others may have what this node does not have.
	local func(n *node, now uint64, lacks bool) error
	// there has the leader answer.
	there func(ctx context.Context, n *node, leader peernet.Peer) error
	// changes are records that the client is about to change: the leader answers, when it is this node's turn.
	changes []state.Name
}

// answer answers from this node's own state when that may be done, and otherwise has the leader answer. What has
// expired by the leader's log clock is not there, whether or not an entry that late could be committed.
func (s *Store) answer(ctx context.Context, q inquiry) error {
	if s.cfg.Reads == ReadLocal {
		return s.answerLocal(ctx, q)
	}
	return s.retry(ctx, func(n *node) (err error) {
		if q.changes != nil && n.Leads() {
			n.Turns.Take(ctx, n.ID, q.changes)
		}
		if n.Leads() { // still, after the turns of others
			if s.cfg.Reads != ReadLeader {
				if err := n.Confirm(ctx); err != nil {
					return err
				}
			}
			return q.here(n, n.Clock.Read())
		}
		if q.changes == nil && !n.lags() {
			at, err := n.LeadersIndex(ctx)
			if err != nil {
				return err
			}
			if n.isAt(at.Index) {
				err := q.here(n, at.Time)
				if n.isAt(at.Index) && !errors.Is(err, boltfile.ErrDamaged) { // the leader reads its own
					return err
				}
			}
		}
		// The commit index arrives with the next AppendEntries; asking the leader is faster.
		leader, ok := n.Raft.Leader()
		if !ok {
			return errRetry
		}
		return q.there(ctx, n, leader)
	})
}

// answerLocal answers a read of a node with ReadLocal from its own state. While the node is catching up, the leader
// answers: what the node does not have, or still has, may be what it lacks. If no leader answers, the node returns what
// it has, and does not say that something is not there.
func (s *Store) answerLocal(ctx context.Context, q inquiry) error {
	n := s.node.Load()
	lacks := n.lacks()
	if leader, ok := n.Raft.Leader(); ok && lacks {
		if err := q.there(ctx, n, leader); err == nil || errors.Is(err, wire.NotOK) {
			return err
		}
	}
	return q.local(n, n.Clock.Read(), lacks)
}

// isAt tells whether a log entry is the last that this node has applied. A follower may have applied one before the
// leader has, which still answers reads without it: so nobody may hear of that entry here.
func (n *node) isAt(index uint64) bool {
	applied, _ := n.State.Applied()
	return applied == index
}

// lags tells whether this node has log entries that it has not applied, as it has while others write.
func (n *node) lags() bool {
	applied, _ := n.State.Applied()
	return applied < n.Raft.LastIndex()
}

// A lookup is an inquiry about one item. now is about the log's time.
type lookup struct {
	*Store
	replica.Query
	d   state.Data
	now uint64
}

// read looks for one item: see answer.
func (s *Store) read(ctx context.Context, q replica.Query) (d state.Data, now uint64, err error) {
	l := lookup{Store: s, Query: q}
	err = s.answer(ctx, inquiry{l.here, l.local, l.there, nil})
	return l.d, l.now, err
}

func (l *lookup) here(n *node, now uint64) (err error) {
	l.now = now
	l.d, err = n.Read(l.Query, now)
	return err
}

func (l *lookup) local(n *node, now uint64, lacks bool) error {
	err := l.here(n, now)
	switch {
	case lacks && (err == errRetry || err == wire.NotOK):
		err = wire.Disconnected
	case err == errRetry:
		err = wire.NotOK
	}
	return err
}

// there has the leader answer. If this node has a large value, the leader only says the version: a version is never
// used twice, so the same one has the same value.
func (l *lookup) there(ctx context.Context, n *node, leader peernet.Peer) (err error) {
	if l.Query.Data && l.large(n) {
		if l.d, l.now, err = l.peers.Read(ctx, leader, n.TermProof(), l.brief()); err != nil {
			return err
		}
		if own, err := n.Read(l.Query, l.now); err == nil && own.Version == l.d.Version {
			l.d = own
			return nil
		}
	}
	l.d, l.now, err = l.peers.Read(ctx, leader, n.TermProof(), l.Query)
	return err
}

// brief is the query without the value.
func (l *lookup) brief() replica.Query { return replica.Query{In: l.Query.In, ID: l.Query.ID} }

// large tells whether this node has a large value for the item.
func (l *lookup) large(n *node) bool {
	mine, _ := n.Read(l.brief(), n.Clock.Read())
	return mine.Size > fair.Large
}

// A lookupAll is an inquiry about several records as they are at one moment. now is about the log's time.
type lookupAll struct {
	*Store
	replica.QueryAll
	all []state.Data
	now uint64
}

// readAll gives records as they are at one moment: see answer. now is about the log's time.
func (s *Store) readAll(ctx context.Context, names []state.Name, how store.How) (all []state.Data, now uint64,
	err error) {
	q := lookupAll{Store: s, QueryAll: replica.QueryAll{Names: names, How: how}}
	err = s.answer(ctx, inquiry{q.here, q.local, q.there, q.Changes()})
	return q.all, q.now, err
}

func (q *lookupAll) here(n *node, now uint64) (err error) {
	q.now = now
	q.all, err = n.ReadAll(q.QueryAll, now)
	return err
}

func (q *lookupAll) local(n *node, now uint64, lacks bool) error {
	err := q.here(n, now)
	if err == errRetry {
		err = nil
	}
	for i := range q.all {
		if lacks && q.all[i].Version == 0 {
			return wire.Disconnected
		}
	}
	return err
}

// there is as that of a lookup.
func (q *lookupAll) there(ctx context.Context, n *node, leader peernet.Peer) (err error) {
	if q.How == store.Values && q.large(n) {
		brief := replica.QueryAll{Names: q.Names}
		if q.all, q.now, err = q.peers.ReadAll(ctx, leader, n.TermProof(), brief); err != nil {
			return err
		}
		own, err := n.ReadAll(q.QueryAll, q.now)
		same := func(a, b state.Data) bool { return a.Version == b.Version }
		if err == nil && slices.EqualFunc(own, q.all, same) {
			q.all = own
			return nil
		}
	}
	q.all, q.now, err = q.peers.ReadAll(ctx, leader, n.TermProof(), q.QueryAll)
	return err
}

// large tells whether this node has large values for these names.
func (q *lookupAll) large(n *node) bool {
	mine, _ := n.ReadAll(replica.QueryAll{Names: q.Names}, n.Clock.Read())
	size := 0
	for i := range mine {
		size += mine[i].Size
	}
	return size > fair.Large
}

// current gives the present node when it has applied every write that was acknowledged before the call, and the log's
// time. The error is ErrNoLeader when no leader was found in time, that of ctx when the caller gave up, or why the
// store has ended.
func (s *Store) current(ctx context.Context) (n *node, now uint64, err error) {
	n, at, err := s.catchUp(ctx)
	if err == wire.Disconnected {
		err = s.noLeader(ctx)
	}
	return n, at.Time, err
}

// noLeader returns the reason why a wait for the leader has ended without a result: see current.
func (s *Store) noLeader(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return cmp.Or(s.Err(), ErrNoLeader)
}

// catchUp obtains a read index, and returns the present node once it has applied the log up to that index.
func (s *Store) catchUp(ctx context.Context) (n *node, at replica.ReadIndex, err error) {
	err = s.retry(ctx, func(present *node) (err error) {
		n = present
		if at, err = n.readIndex(ctx); err != nil {
			return err
		}
		return n.reach(ctx, at.Index)
	})
	return n, at, err
}

// readIndex returns the leader's read index, whether this node is the leader or not.
func (n *node) readIndex(ctx context.Context) (replica.ReadIndex, error) {
	if n.Leads() {
		return n.ReadIndex(ctx)
	}
	return n.LeadersIndex(ctx)
}

// readsLocally reports whether n may answer any read from its own state, without asking the leader.
func (s *Store) readsLocally(n *node) bool { return s.cfg.Reads == ReadLocal && !n.lacks() }

// view calls read, once, with this node's state and the log's time. It serves the reads that can't be forwarded to the
// leader, such as scans. Unless Config.Reads is ReadLocal, the read is linearizable. The error is read's, or
// wire.Disconnected.
func (s *Store) view(ctx context.Context, read func(n *node, now uint64) error) error {
	if n := s.node.Load(); s.readsLocally(n) {
		return read(n, n.Clock.Read())
	}
	n, at, err := s.catchUp(ctx)
	if err != nil {
		return wire.Disconnected
	}
	if err := read(n, at.Time); err != nil {
		return err
	}
	seen, _ := n.State.Applied()
	if seen == at.Index || n.Leads() {
		return nil
	}
	// A follower can apply an entry before the leader does. Hold the result until the leader has applied everything
	// that read may have seen. Otherwise a later read at the leader could return older data.
	err = s.retry(ctx, func(present *node) error {
		if present != n { // this node has switched clusters
			return wire.Disconnected
		}
		at, err := n.readIndex(ctx)
		if err == nil && at.Index < seen {
			return errRetry
		}
		return err
	})
	if err != nil {
		return wire.Disconnected
	}
	return nil
}

// reach waits until this node has applied a log entry.
func (n *node) reach(ctx context.Context, index uint64) error {
	t := time.NewTicker(time.Millisecond)
	defer t.Stop()
	for {
		if applied, _ := n.State.Applied(); applied >= index {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.Context.Done():
			return errRetry
		case <-t.C:
		}
	}
}
