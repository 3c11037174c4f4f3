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
		return !n.isCatchingUp()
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
type readRequest struct {
	// here answers from a node's own state. What has expired by now is not there.
	readLocal func(n *node, now uint64) error
	// local is here for a node with ReadLocal. lacks tells that others may have what this node does not have.
	readStale func(n *node, now uint64, catchingUp bool) error
	// there has the leader answer.
	forwardToLeader func(ctx context.Context, n *node, leader peernet.Peer) error
	// changes are records that the client is about to change: the leader answers, when it is this node's turn.
	turnKeys []state.Name
}

// answer answers from this node's own state when that may be done, and otherwise has the leader answer. What has
// expired by the leader's log clock is not there, whether or not an entry that late could be committed.
func (s *Store) serveRead(ctx context.Context, q readRequest) error {
	if s.cfg.Reads == ReadLocal {
		return s.serveStaleRead(ctx, q)
	}
	return s.retry(ctx, func(n *node) (err error) {
		if q.turnKeys != nil && n.Leads() {
			n.Turns.Take(ctx, n.ID, q.turnKeys)
		}
		if n.Leads() { // still, after the turns of others
			if s.cfg.Reads != ReadLeader {
				if err := n.ConfirmLeadership(ctx); err != nil {
					return err
				}
			}
			return q.readLocal(n, n.Clock.Read())
		}
		if q.turnKeys == nil && !n.hasUnappliedEntries() {
			at, err := n.LeaderReadIndex(ctx)
			if err != nil {
				return err
			}
			if n.appliedExactly(at.Index) {
				err := q.readLocal(n, at.Time)
				if n.appliedExactly(at.Index) && !errors.Is(err, boltfile.ErrDamaged) { // the leader reads its own
					return err
				}
			}
		}
		// The commit index arrives with the next AppendEntries; asking the leader is faster.
		leader, ok := n.Raft.Leader()
		if !ok {
			return errRetry
		}
		return q.forwardToLeader(ctx, n, leader)
	})
}

// serveStaleRead answers a read of a node with ReadLocal from its own state. While the node is catching up, the leader
// answers: what the node does not have, or still has, may be what it lacks. If no leader answers, the node returns what
// it has, and does not say that something is not there.
func (s *Store) serveStaleRead(ctx context.Context, q readRequest) error {
	n := s.node.Load()
	catchingUp := n.isCatchingUp()
	if leader, ok := n.Raft.Leader(); ok && catchingUp {
		if err := q.forwardToLeader(ctx, n, leader); err == nil || errors.Is(err, wire.NotOK) {
			return err
		}
	}
	return q.readStale(n, n.Clock.Read(), catchingUp)
}

// appliedExactly tells whether a log entry is the last that this node has applied. A follower may have applied one before the
// leader has, which still answers reads without it: so nobody may hear of that entry here.
func (n *node) appliedExactly(index uint64) bool {
	applied, _ := n.State.Applied()
	return applied == index
}

// lags tells whether this node has log entries that it has not applied, as it has while others write.
func (n *node) hasUnappliedEntries() bool {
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
	err = s.serveRead(ctx, readRequest{l.readLocal, l.readStale, l.forwardToLeader, nil})
	return l.d, l.now, err
}

func (l *lookup) readLocal(n *node, now uint64) (err error) {
	l.now = now
	l.d, err = n.Read(l.Query, now)
	return err
}

func (l *lookup) readStale(n *node, now uint64, catchingUp bool) error {
	err := l.readLocal(n, now)
	switch {
	case catchingUp && (err == errRetry || err == wire.NotOK):
		err = wire.Disconnected
	case err == errRetry:
		err = wire.NotOK
	}
	return err
}

// there has the leader answer. If this node has a large value, the leader only says the version: a version is never
// used twice, so the same one has the same value.
func (l *lookup) forwardToLeader(ctx context.Context, n *node, leader peernet.Peer) (err error) {
	if l.Query.Data && l.hasLargeValue(n) {
		if l.d, l.now, err = l.peers.Read(ctx, leader, n.TermProof(), l.metadataQuery()); err != nil {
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
func (l *lookup) metadataQuery() replica.Query { return replica.Query{In: l.Query.In, ID: l.Query.ID} }

// large tells whether this node has a large value for the item.
func (l *lookup) hasLargeValue(n *node) bool {
	mine, _ := n.Read(l.metadataQuery(), n.Clock.Read())
	return mine.Size > fair.Large
}

// A multiLookup is an inquiry about several records as they are at one moment. now is about the log's time.
type multiLookup struct {
	*Store
	replica.QueryAll
	all []state.Data
	now uint64
}

// readAll gives records as they are at one moment: see answer. now is about the log's time.
func (s *Store) readAll(ctx context.Context, names []state.Name, how store.How) (all []state.Data, now uint64,
	err error) {
	q := multiLookup{Store: s, QueryAll: replica.QueryAll{Names: names, How: how}}
	err = s.serveRead(ctx, readRequest{q.readLocal, q.readStale, q.forwardToLeader, q.Changes()})
	return q.all, q.now, err
}

func (l *multiLookup) readLocal(n *node, now uint64) (err error) {
	l.now = now
	l.all, err = n.ReadAll(l.QueryAll, now)
	return err
}

func (l *multiLookup) readStale(n *node, now uint64, catchingUp bool) error {
	err := l.readLocal(n, now)
	if err == errRetry {
		err = nil
	}
	for i := range l.all {
		if catchingUp && l.all[i].Version == 0 {
			return wire.Disconnected
		}
	}
	return err
}

// there is as that of a lookup.
func (l *multiLookup) forwardToLeader(ctx context.Context, n *node, leader peernet.Peer) (err error) {
	if l.How == store.Values && l.hasLargeValues(n) {
		brief := replica.QueryAll{Names: l.Names}
		if l.all, l.now, err = l.peers.ReadAll(ctx, leader, n.TermProof(), brief); err != nil {
			return err
		}
		own, err := n.ReadAll(l.QueryAll, l.now)
		same := func(a, b state.Data) bool { return a.Version == b.Version }
		if err == nil && slices.EqualFunc(own, l.all, same) {
			l.all = own
			return nil
		}
	}
	l.all, l.now, err = l.peers.ReadAll(ctx, leader, n.TermProof(), l.QueryAll)
	return err
}

// large tells whether this node has large values for these names.
func (l *multiLookup) hasLargeValues(n *node) bool {
	mine, _ := n.ReadAll(replica.QueryAll{Names: l.Names}, n.Clock.Read())
	size := 0
	for i := range mine {
		size += mine[i].Size
	}
	return size > fair.Large
}

// current gives the present node when it has applied every write that was acknowledged before the call, and the log's
// time. The error is ErrNoLeader when no leader was found in time, that of ctx when the caller gave up, or why the
// store has ended.
func (s *Store) upToDateNode(ctx context.Context) (n *node, now uint64, err error) {
	n, at, err := s.catchUp(ctx)
	if err == wire.Disconnected {
		err = s.leaderWaitError(ctx)
	}
	return n, at.Time, err
}

// noLeader returns the reason why a wait for the leader has ended without a result: see current.
func (s *Store) leaderWaitError(ctx context.Context) error {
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
		return n.waitForIndex(ctx, at.Index)
	})
	return n, at, err
}

// readIndex returns the leader's read index, whether this node is the leader or not.
func (n *node) readIndex(ctx context.Context) (replica.ReadIndex, error) {
	if n.Leads() {
		return n.ReadIndex(ctx)
	}
	return n.LeaderReadIndex(ctx)
}

// readsLocally reports whether n may answer any read from its own state, without asking the leader.
func (s *Store) readsLocally(n *node) bool { return s.cfg.Reads == ReadLocal && !n.isCatchingUp() }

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
func (n *node) waitForIndex(ctx context.Context, index uint64) error {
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
