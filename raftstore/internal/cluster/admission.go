package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/wire"
)

// An admission validates and executes membership requests (join, move, remove, transfer) on the leader.
//
// Membership changes keep these invariants:
//
//  1. Only the leader changes the Raft configuration, one server at a time and under configMu.
//  2. A request is validated without the lock, because validation contacts other nodes. The request is executed only if
//     the configuration is still the same, and is otherwise retried.
//  3. A new server joins as a nonvoter, and is promoted when it has caught up (promotion.go).
//  4. A voter is removed only if a majority of the remaining voters is reachable (removal.go).
//  5. No two members have the same name or the same address.
type admission struct {
	*Options
	configMu wait.Mutex // configMu is held while the Raft configuration is being changed.
	grants   grants
	copies   *copyGuard

	// validating holds the names of the nodes whose join or move request is being validated.
	validating  sync.Map
	lastDryJoin atomic.Pointer[dryJoin] // lastDryJoin is the most recent dry-run join request that this node accepted.
	// rolledBack holds the members whose Raft logs have lost entries that they had acknowledged. It maps each server ID
	// to a description of the loss.
	rolledBack sync.Map
}

// A dryJoin records that the leader accepted a node's dry-run join request, and so expects the real request soon.
type dryJoin struct {
	name string // name is the name of the joining node.
	when time.Time
}

// do executes a membership request. It returns batch.ErrRetry if this node is not the leader.
func (a *admission) do(ctx context.Context, op wire.Op, req *request) (out response, err error) {
	// A node that is not the leader cannot change the Raft configuration, so it only remembers the sender's new
	// address.
	if op == peerrpc.OpMove && !a.Leads() {
		a.noteAnnouncedAddress(req)
	}
	if op == peerrpc.OpJoin && a.Joining() {
		return out, errs.Refuse("node %s cannot admit other nodes while it is joining a cluster itself", a.Name)
	}
	if !a.Leads() {
		return out, batch.ErrRetry
	}
	if op == peerrpc.OpMember {
		a.awaitPendingChange()
		return a.isMember(ctx, req)
	}
	// Validate before taking the lock, because validation contacts other nodes, which may be slow.
	before := a.Raft.Members()
	ready, err := a.validate(ctx, op, req)
	if err != nil {
		return out, err
	}
	// Wait until any membership change in flight has committed or failed.
	a.configMu.Lock()
	defer a.configMu.Unlock()
	if ctx.Err() != nil {
		return out, ctx.Err() // Skip the membership change, because the requester has stopped waiting.
	}
	if !a.Leads() || !slices.Equal(before, a.Raft.Members()) {
		return out, batch.ErrRetry
	}
	_, requesterIsMember := a.Raft.Member(req.By)
	concernsOtherNode := req.By != "" && req.By != req.ID
	isForMembersOnly := op == peerrpc.OpDrop || op == peerrpc.OpTransfer
	if isForMembersOnly && concernsOtherNode && !requesterIsMember {
		return out, errs.Refuse("the requesting node %s is no longer a member", req.By.Name())
	}
	err = ready()
	if errors.Is(err, raftnode.ErrNotLeader) {
		err = batch.ErrRetry
	}
	if err == nil && op != peerrpc.OpTransfer && !req.Dry {
		a.Logger.Info("membership", "request", opNames[op], "node", req.name(), "id", req.ID, "address", req.Address)
	}
	return out, err
}

// awaitPendingChange blocks until any membership change in flight has committed or failed.
func (a *admission) awaitPendingChange() {
	a.configMu.Lock()
	defer a.configMu.Unlock()
}

// isMember tells the requesting node whether it still belongs to the cluster. A node that learns that it was removed
// stops permanently, so isMember first confirms with a quorum that this node is still the leader.
func (a *admission) isMember(ctx context.Context, req *request) (out response, err error) {
	if err := a.ConfirmLeadership(ctx); err != nil {
		return out, batch.ErrRetry
	}
	m, in := a.Raft.Member(req.ID)
	if in {
		if err := a.copies.checkRequester(ctx, m, req.Instance); err != nil {
			return out, err
		}
	}
	why, _ := a.rolledBack.Load(req.ID)
	out.Reason, _ = why.(string)
	out.Member, out.Address = in, m.Address
	return out, nil
}

// validate checks a membership request, possibly by contacting other nodes, and returns a function that executes the
// request. The caller must not call that function if the Raft configuration has changed in the meantime. Only one join
// or move request per node is validated at a time.
func (a *admission) validate(ctx context.Context, op wire.Op, req *request) (ready func() error, err error) {
	switch op {
	case peerrpc.OpDrop:
		return a.drop(ctx, req)
	case peerrpc.OpTransfer:
		return a.transfer(ctx, req.Name)
	}
	if _, busy := a.validating.LoadOrStore(req.name(), true); busy {
		return nil, batch.ErrRetry
	}
	defer a.validating.Delete(req.name())
	switch op {
	case peerrpc.OpJoin:
		return a.admit(ctx, req)
	case peerrpc.OpMove:
		return a.move(ctx, req)
	}
	return nil, errors.New("unknown request")
}

// admit validates a join request and returns a function that adds the server as a nonvoter. The leader promotes the
// server once it has caught up. A node that lost its files joins with a new server ID under its old name; the old
// server can never return, so it is removed first.
func (a *admission) admit(ctx context.Context, req *request) (ready func() error, err error) {
	if !req.ID.Valid() {
		return nil, errs.Refuse("%q is not a valid server ID", req.ID)
	}
	if m, in := a.Raft.Member(req.ID); in {
		if m.Address == req.Address || req.Dry {
			return func() error { return nil }, nil
		}
		// The server is already a member and has retried its join request from a new address, so treat the request as a
		// move.
		return a.move(ctx, req)
	}
	name := req.name()
	if !a.mayJoin(ctx, name) {
		return nil, errs.Refuse("%s may not join: it is not a member and has no grant: run "+
			"\"dc_admin grant %s\" on a member", name, name)
	}
	if err := a.Keys.CheckCompatible(name, req.SealedBy); err != nil {
		return nil, err
	}
	if err := a.CheckJoinerMemory(name, req.KeyMemory); err != nil {
		return nil, err
	}
	for _, m := range a.Raft.Members() {
		if m.Address == req.Address && m.ID.Name() != name {
			return nil, errs.Refuse("the address %s belongs to node %s; if that node is gone, remove it first",
				m.Address, m.ID.Name())
		}
	}
	if err := a.checkNodeAt(ctx, name, req.Address); err != nil {
		a.PeerLog.WarnOf(name+" at "+req.Address, "join request refused", "node", name, "address",
			req.Address, "error", err)
		return nil, errs.Refuse("node %s can't reach %s at %s; see its log for details", a.Name, name, req.Address)
	}
	old, known := a.Raft.Named(name)
	if known {
		if err := a.checkReplaceable(ctx, old); err != nil {
			return nil, err
		}
	}
	if known && old.Voter && !req.Dry {
		if err := a.checkQuorumWithout(ctx, old.ID); err != nil {
			return nil, err
		}
	}
	return func() error {
		if err := a.checkJoinerLevel(req); err != nil {
			return err
		}
		if req.Dry {
			a.lastDryJoin.Store(&dryJoin{name, time.Now()})
			return nil
		}
		if known {
			// The node is rejoining under a new server ID. Give it permission to join before its old ID is removed. If
			// the leader changed right after the removal, the new leader would not know the node's name, and would
			// refuse the node without that permission.
			_ = a.grants.give(name, time.Now())
			if err := a.Raft.Remove(old.ID); err != nil {
				return err
			}
		}
		err := a.Raft.AddNonvoter(req.ID, req.Address)
		if err == nil {
			a.Go(func() { a.useGrant(name) })
		}
		return err
	}, nil
}

// checkReplaceable returns an error unless a new server with the same name may replace the member old. A member that is
// up, or may just be restarting, must not be replaced: the new server might be running on a clone of the member's
// machine.
func (a *admission) checkReplaceable(ctx context.Context, old raftnode.Member) error {
	name, up := old.ID.Name(), old.ID == a.ID
	// Check whether the old member is still running. The joining server cannot be mistaken for it, even at the same
	// address, because a server ignores requests for other server IDs.
	if !up {
		up = a.isReachable(ctx, old)
	}
	if up {
		return errs.Refuse("a member named %s is already running at %s: give the new node a different name",
			name, old.Address)
	}
	// Let the joining node replace the old member if a node with the same name, but a new server ID, now runs at the
	// old member's address. The new ID shows that the old data directory is gone, so the old member cannot return.
	if there := a.Others.Replacement(ctx, old); there != nil && there.Name() == name {
		return nil
	}
	if silence := a.Health.Silence(old.ID, time.Now()); silence < a.Timing.Replace {
		return errs.Refuse("a member named %s already exists at %s and may come back: it can be replaced once "+
			"it has been unreachable for %v or has been removed", name, old.Address, a.Timing.Replace)
	}
	return nil
}

// isReachable reports whether the member m responds, either at the address that it last announced or at its address in
// the Raft configuration.
func (a *admission) isReachable(ctx context.Context, m raftnode.Member) bool {
	p := a.Raft.Peer(m)
	_, err := a.Others.Probe(ctx, p)
	if err != nil && p.Address != m.Address {
		_, err = a.probeConfigured(ctx, m)
	}
	return err == nil
}

// move validates a member's new address, and returns a function that writes the address to the Raft configuration.
// Nodes may swap addresses, so another member may still be recorded at the new address. That other member gets a
// placeholder address until it announces where it now listens.
func (a *admission) move(ctx context.Context, req *request) (ready func() error, err error) {
	m, ok := a.Raft.Member(req.ID)
	if !ok {
		return nil, errs.Refuse("%s is not a member", req.ID)
	}
	before, taken := a.Raft.MemberAt(req.Address)
	if taken || req.ID != a.ID {
		if err := a.checkServerAt(ctx, req.ID, req.Address); err != nil {
			return nil, err
		}
	}
	if m.Address != req.Address {
		if err := a.copies.checkLeadersMove(ctx, m, req.Address); err != nil {
			return nil, err
		}
	}
	return func() error {
		switch {
		case taken && before.ID == m.ID:
			return nil
		case taken:
			if err := a.Raft.SetAddress(before, placeholderAddress(before.ID)); err != nil {
				return err
			}
		}
		return a.Raft.SetAddress(m, req.Address)
	}, nil
}

// checkServerAt returns an error unless the server id, or a node with the same name, responds at address.
func (a *admission) checkServerAt(ctx context.Context, id serverid.ID, address string) error {
	if peernet.CheckAddress(address) == nil {
		if _, err := a.Others.Probe(ctx, peernet.Peer{ID: id, Address: address}); err == nil {
			return nil
		}
	}
	return a.checkNodeAt(ctx, id.Name(), address)
}

// checkNodeAt returns an error unless a node with the given name responds at address.
func (a *admission) checkNodeAt(ctx context.Context, name, address string) error {
	if err := peernet.CheckAddress(address); err != nil {
		return errs.Refuse("invalid advertised address: %v", err)
	}
	h, err := a.Others.Probe(ctx, peernet.Peer{Address: address})
	if err != nil {
		return errs.Refuse("node %s can't reach %s at %s: %v", a.Name, name, address, err)
	}
	if h.Name() != name {
		return errs.Refuse("a different node, %s, responds at %s, the address that %s advertises", h.Name(), address,
			name)
	}
	return nil
}

// placeholderAddress returns the address to record for a member whose real address is unknown. Raft requires every
// member's address to be unique and non-empty.
func placeholderAddress(id serverid.ID) string { return "unknown:" + string(id) }

// noteAnnouncedAddress remembers the address that another member announces in req, so that this node can reach the
// member there.
func (a *admission) noteAnnouncedAddress(req *request) {
	_, isMember := a.Raft.Member(req.ID)
	isOtherMember := isMember && req.ID != a.ID
	if isOtherMember && a.Layer != nil && peernet.CheckAddress(req.Address) == nil {
		a.copies.seen(peernet.Peer{ID: req.ID, Address: req.Address})
	}
}
