package raftstore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/core/clientsession"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// write is writeAll of one operation. The version is that of a record that was stored.
func (s *Store) write(ctx context.Context, op entry.Op) (version uint64, err error) {
	results, err := s.writeAll(ctx, []entry.Op{op})
	if err != nil {
		return 0, err
	}
	return results[0].Version, errorOf(results[0].Status)
}

// writeClusterOp is write of an operation that concerns the whole cluster: see here.
func (s *Store) writeClusterOp(ctx context.Context, op entry.Op) (uint64, error) {
	ctx, cancel := s.replicaContext(ctx)
	defer cancel()
	return s.write(ctx, op)
}

// errorOf is the error of a status of the state machine. Data that are sealed for too short a time, when operations
// behind theirs were carried out, can't be stored any more; only a jump of the clock does that.
func errorOf(s wire.Status) error {
	switch s {
	case state.NotKept:
		return store.ErrFull
	case state.SealAgain:
		return wire.Disconnected
	}
	return s.Err()
}

// writeAll has the leader carry out operations one directly after the other, as parts of one log entry. It asks for all
// of them, under the same identities, until it gets answers or ctx is done: so an operation never overtakes one before
// it that has to be asked for again. With an error, the results are those of the first operations, which were carried
// out before.
//
// The operations have their data in the clear, and are sealed here where the cluster seals.
func (s *Store) writeAll(ctx context.Context, ops []entry.Op) (done []entry.Result, err error) {
	r := writeRequest{Store: s, plain: ops}
	if r.hasClientIdentity, err = applyClientIdentities(ctx, ops); err != nil {
		return nil, err
	}
	defer r.releaseRequestIDs()
	err = s.retry(ctx, func(n *node) error { return r.try(ctx, n) })
	return r.done, err
}

// A request is what a client has asked for, until it is answered.
type writeRequest struct {
	*Store
	plain             []entry.Op             // the operations that are still to be carried out
	ops               []entry.Op             // the same as the log gets them; nil: not sealed yet
	hasClientIdentity bool                   // they have their client's identities: see identified
	session           *clientsession.Session // in which they have numbers otherwise; nil: in none
	resealing         bool                   // the data were sealed for too short a time
	mayHaveApplied    bool                   // an attempt may have been carried out
	done              []entry.Result
}

// try asks the leader once. The error is errRetry if that is to be done again.
func (r *writeRequest) try(ctx context.Context, n *node) (err error) {
	if r.ops == nil {
		if r.ops, err = r.sealedOps(ctx); err != nil {
			return err
		}
	}
	if !r.hasClientIdentity {
		if err := r.assignRequestIDs(ctx, n); err != nil {
			return err
		}
	}
	results, err := r.sendToLeader(ctx, n, r.ops)
	if err != nil {
		return r.attemptError(ctx, err)
	}
	last := len(results) - 1
	if s := results[last].Status; s == state.SealAgain || s != wire.OK && failedOnExpiredRecord(s, &r.plain[last]) {
		return r.retryResealed(results[:last])
	}
	if err := r.checkSessionExpired(results); err != nil {
		return err
	}
	r.done = append(r.done, results...)
	return nil
}

// failed returns what try returns after an attempt has failed with err, so that it has no results. If any attempt may
// have been applied, a refusal becomes wire.Disconnected: it was made without looking up the request's identity.
func (r *writeRequest) attemptError(ctx context.Context, err error) error {
	r.mayHaveApplied = r.mayHaveApplied || errors.Is(err, errOutcomeUnknown)
	switch {
	case errors.Is(err, errFull):
		return r.diskFullError()
	case batch.ShouldShed(ctx, err), r.mayHaveApplied && !errors.Is(err, errRetry):
		return wire.Disconnected
	}
	return err
}

// number gives the operations their identities, in this node's client session.
func (r *writeRequest) assignRequestIDs(ctx context.Context, n *node) (err error) {
	if r.session == nil {
		open := func(o *clientsession.Session) error { return r.openSession(ctx, n, o) }
		if r.session, err = r.sessions.get(ctx, open); err != nil {
			return err
		}
		for i := range r.ops {
			r.ops[i].Counter = r.session.Begin()
		}
	}
	for i := range r.ops {
		r.ops[i].Identity = identityIn(r.session, r.ops[i].Counter)
	}
	return nil
}

func (r *writeRequest) releaseRequestIDs() {
	if r.session == nil {
		return
	}
	for i := range r.ops {
		r.session.End(r.ops[i].Counter)
	}
	r.session = nil
}

// forgotten looks whether the state machine has forgotten the client session, and so has refused operations. If no
// attempt before can have been carried out, they are asked for again under another session; a client that has given
// them identities does that itself. Otherwise nobody can tell: Disconnected.
func (r *writeRequest) checkSessionExpired(results []entry.Result) error {
	switch {
	case r.hasClientIdentity && !r.mayHaveApplied:
		for i := range results {
			if results[i].Status == wire.Disconnected {
				results[i].Status = wire.UnknownClient
			}
		}
	case !r.hasClientIdentity && results[0].Status == wire.Disconnected: // and so are all
		r.sessions.markExpired(r.session)
		if !r.mayHaveApplied {
			r.releaseRequestIDs()
			return errRetry
		}
	}
	return nil
}

// retryResealed has the last operation asked for with its data sealed anew. With the data of others that can't be done: the
// operations behind them have been carried out.
func (r *writeRequest) retryResealed(before []entry.Result) error {
	r.releaseRequestIDs() // the answer is kept under that identity
	r.done, r.plain, r.ops, r.resealing = append(r.done, before...), r.plain[len(before):], nil, true
	if r.hasClientIdentity && !useResealCounter(&r.plain[0]) {
		return wire.Disconnected
	}
	return errRetry
}

// sealed gives the operations as the log gets them. The error is errRetry until it is known whether the cluster seals.
func (r *writeRequest) sealedOps(ctx context.Context) ([]entry.Op, error) {
	if !r.sealing.HasKey() {
		return r.plain, nil
	}
	ops := slices.Clone(r.plain)
	for i := range ops {
		if r.resealing {
			if err := r.fillRemainingTTL(ctx, &ops[i]); err != nil {
				return nil, err
			}
		}
		if err := r.sealing.Seal(&ops[i]); err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// fillRemainingTTL has an operation say how long the records still have whose expiry it keeps: the request may say
// anything, and values are sealed by it. If such a record is gone by then, the request's own timeout counts: so the
// operation is to be refused. See failedOnExpiredRecord.
func (s *Store) fillRemainingTTL(ctx context.Context, op *entry.Op) error {
	if op.Keep {
		d, now, err := s.read(ctx, replica.Query{In: state.Records, ID: op.ID})
		if err == nil {
			op.Timeout = remainingTTL(&d, now)
			requirePresent(&op.If)
		} else if err != wire.NotOK {
			return err
		}
	}
	if op.Kind != entry.Change {
		return nil
	}
	var names []state.Name // of those records
	for p := range entry.Parts(op.Data) {
		if p.KeepExpiry {
			names = append(names, state.Name{In: state.Database(p.DB), ID: p.Key})
		}
	}
	if len(names) == 0 {
		return nil
	}
	found, now, err := s.readAll(ctx, names, 0)
	if err != nil {
		return err
	}
	data := make([]byte, 0, len(op.Data))
	for p := range entry.Parts(op.Data) {
		if p.KeepExpiry {
			if d := &found[0]; d.Version > 0 {
				p.Timeout = time.Duration(remainingTTL(d, now)) * time.Millisecond
				requirePresent(&p.If)
			}
			found = found[1:]
		}
		data = entry.AppendPart(data, &p)
	}
	op.Data = data
	return nil
}

func requirePresent(c *wire.Condition) {
	if c.If == wire.Always {
		c.If = wire.IfPresent
	}
}

// failedOnExpiredRecord tells whether an operation was refused since a record is gone whose expiry it was to keep: as its
// client has asked for it, it has no condition that might not hold.
func failedOnExpiredRecord(refused wire.Status, asked *entry.Op) bool {
	switch {
	case refused == wire.NotOK && asked.Kind == entry.Store:
		return asked.If.If == wire.Always
	case refused == wire.OtherVersion && asked.Kind == entry.Change:
		for p := range entry.Parts(asked.Data) {
			if p.If.If != wire.Always {
				return false
			}
		}
		return true
	}
	return false
}

// diskFullError is the answer to operations for which there is no room on the disks. errFull says that none was carried out:
// each may be asked for by itself.
func (r *writeRequest) diskFullError() error {
	switch kind := r.ops[0].Kind; {
	case kind == entry.Stage: // the restore is given up, whatever came of earlier attempts
		return errFull
	case r.mayHaveApplied:
		return wire.Disconnected
	case len(r.ops) > 1:
		return errFull
	case kind == entry.Store, kind == entry.Change: // to which NotOK would say that there is no record
		return store.ErrFull
	case kind == entry.Add:
		return wire.NotOK
	}
	return errFull
}

// ask has the leader carry out operations, or begin to: see errRetry and errOutcomeUnknown.
func (s *Store) sendToLeader(ctx context.Context, n *node, ops []entry.Op) ([]entry.Result, error) {
	if n.Leads() {
		return n.Write(ctx, ops)
	}
	leader, ok := n.Raft.Leader()
	if !ok {
		return nil, errRetry
	}
	return s.peers.Write(ctx, leader, ops)
}
