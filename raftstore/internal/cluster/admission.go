package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/wire"
)

// An admission carries out, on the leader, what it is asked for about the membership.
type admission struct {
	*Options
	configMu wait.Mutex // held while the membership is changed
	grants   grants
	copies   *copyGuard

	validating  sync.Map                // nodes whose requests are being looked into, by name
	lastDryJoin atomic.Pointer[dryJoin] // with the last that was told so
	rolledBack  sync.Map                // by ID, members whose logs lack what they had acknowledged, and what that is
}

// An agreement is whom a leader has told that it would take it in.
type dryJoin struct {
	name string // the name
	when time.Time
}

// do carries out a request that only the leader can; batch.ErrRetry on every other node.
func (a *admission) do(ctx context.Context, op wire.Op, req *request) (out response, err error) {
	if op == peerrpc.OpMove && !a.Leads() { // a leader records the address instead
		a.noteAnnouncedAddress(req)
	}
	if op == peerrpc.OpJoin && a.Joining() {
		return out, errs.Refuse("node %s is joining a cluster itself", a.Name)
	}
	if !a.Leads() {
		return out, batch.ErrRetry
	}
	if op == peerrpc.OpMember {
		a.awaitPendingChange()
		return a.isMember(ctx, req)
	}
	// Other nodes are asked before, since they may take their time to answer.
	before := a.Raft.Members()
	ready, err := a.validate(ctx, op, req)
	if err != nil {
		return out, err
	}
	// Whatever is being decided is committed, or not, before anything else is said or done.
	a.configMu.Lock()
	defer a.configMu.Unlock()
	if ctx.Err() != nil {
		return out, ctx.Err() // nobody waits for it any more
	}
	if !a.Leads() || !slices.Equal(before, a.Raft.Members()) {
		return out, batch.ErrRetry
	}
	if _, in := a.Raft.Member(req.By); !in && req.By != "" && req.By != req.ID &&
		(op == peerrpc.OpDrop || op == peerrpc.OpTransfer) {
		return out, errs.Refuse("%s, which was asked for it, is not a member any more", req.By.Name())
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

// decided returns when what was being decided is committed, or not.
func (a *admission) awaitPendingChange() {
	a.configMu.Lock()
	defer a.configMu.Unlock()
}

// isMember tells a node whether it still belongs to the cluster. It must be sure: a node that does not stops for good.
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

// vet looks into a request, which may mean to ask other nodes, and returns what carries it out. That is called with the
// membership as it was when vet was called. One request of a node is looked into at a time.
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

// admit takes a new server into the cluster as a nonvoter; the leader makes it a voter when it has caught up. A node
// that lost its files is a new server under its old name: the old one, which can't come back, is removed first.
func (a *admission) admit(ctx context.Context, req *request) (ready func() error, err error) {
	if !req.ID.Valid() {
		return nil, errs.Refuse("%q is not a node's ID", req.ID)
	}
	if m, in := a.Raft.Member(req.ID); in {
		if m.Address == req.Address || req.Dry {
			return func() error { return nil }, nil
		}
		return a.move(ctx, req) // it asks again, from another address
	}
	name := req.name()
	if !a.mayJoin(ctx, name) {
		return nil, errs.Refuse("%s may not join: it is not a member and has no grant: run "+
			"\"dc_admin grant %s\" on a member", name, name)
	}
	if err := a.Keys.CheckCompatible(name, req.SealedBy); err != nil {
		return nil, err
	}
	for _, m := range a.Raft.Members() {
		if m.Address == req.Address && m.ID.Name() != name {
			return nil, errs.Refuse("the address %s belongs to node %s; if that one is gone, remove it first",
				m.Address, m.ID.Name())
		}
	}
	if err := a.checkNodeAt(ctx, name, req.Address); err != nil {
		a.PeerLog.WarnOf(name+" at "+req.Address, "a node that wants to join was refused", "node", name, "address",
			req.Address, "error", err)
		return nil, errs.Refuse("node %s can't reach %s at %s; its log has more", a.Name, name, req.Address)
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
			// Should another node lead before the new server is in, it would find no member of that name.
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

// isGone refuses to have a new server take the place of a member of its name that is up, or may only be starting again:
// the new one may run on a copy of its machine.
func (a *admission) checkReplaceable(ctx context.Context, old raftnode.Member) error {
	name, up := old.ID.Name(), old.ID == a.ID
	if !up { // at the new one's address too: a server answers nobody who means another
		up = a.isReachable(ctx, old)
	}
	if up {
		return errs.Refuse("a node called %s is a member already and is up, at %s: the new one needs another name",
			name, old.Address)
	}
	if there := a.Others.Replacement(ctx, old); there != nil && there.Name() == name { // the old one's directory is gone
		return nil
	}
	if silence := a.Health.Silence(old.ID, time.Now()); silence < a.Timing.Replace {
		return errs.Refuse("a node called %s is a member already, at %s, and may come back: another one takes its "+
			"place when it has not answered for %v, or was removed", name, old.Address, a.Timing.Replace)
	}
	return nil
}

// answers reports whether a member answers, at the address that it has announced or at its configured one.
func (a *admission) isReachable(ctx context.Context, m raftnode.Member) bool {
	p := a.Raft.Peer(m)
	_, err := a.Others.Probe(ctx, p)
	if err != nil && p.Address != m.Address {
		_, err = a.probeConfigured(ctx, m)
	}
	return err == nil
}

// move notes a member's new address. Where it was another member's, that one is not there any more, and tells its own
// when it is up: addresses may go round among nodes.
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

// checkServerAt refuses an address at which a server can't be reached.
func (a *admission) checkServerAt(ctx context.Context, id serverid.ID, address string) error {
	if peernet.CheckAddress(address) == nil {
		if _, err := a.Others.Probe(ctx, peernet.Peer{ID: id, Address: address}); err == nil {
			return nil
		}
	}
	return a.checkNodeAt(ctx, id.Name(), address)
}

// checkNodeAt refuses an address at which no node of a name can be reached.
func (a *admission) checkNodeAt(ctx context.Context, name, address string) error {
	if err := peernet.CheckAddress(address); err != nil {
		return errs.Refuse("the address that a node advertises: %v", err)
	}
	h, err := a.Others.Probe(ctx, peernet.Peer{Address: address})
	if err != nil {
		return errs.Refuse("node %s can't reach %s at %s: %v", a.Name, name, address, err)
	}
	if h.Name() != name {
		return errs.Refuse("another node, %s, answers at %s, which %s advertises", h.Name(), address, name)
	}
	return nil
}

// nowhere stands for the address of a member that is not where it was: no two may have the same, and none can be empty.
func placeholderAddress(id serverid.ID) string { return "unknown:" + string(id) }

// noteAnnouncedAddress takes note of where another member says that it is.
func (a *admission) noteAnnouncedAddress(req *request) {
	if _, in := a.Raft.Member(req.ID); in && req.ID != a.ID && a.Layer != nil &&
		peernet.CheckAddress(req.Address) == nil {
		a.copies.seen(peernet.Peer{ID: req.ID, Address: req.Address})
	}
}
