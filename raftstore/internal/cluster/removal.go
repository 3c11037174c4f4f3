package cluster

import (
	"cmp"
	"context"
	"strings"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// drop takes a member out of the cluster. A leader that is to go hands over first.
func (a *admission) drop(ctx context.Context, req *request) (ready func() error, err error) {
	if req.ID != "" && !req.ID.Valid() {
		return nil, errs.Refuse("%q is not a node's ID", req.ID)
	}
	m, ok := a.Raft.Member(req.ID)
	if req.ID == "" {
		m, ok = a.Raft.Named(req.Name)
	}
	if !ok && req.ID != "" {
		if _, other := a.Raft.Named(req.name()); other {
			return nil, errs.Refuse("the node called %s was replaced by another", req.name())
		}
		return func() error { return nil }, nil // it left, asked again since the answer was lost
	}
	if !ok {
		return nil, errs.Refuse("there is no node %s; the members are %s", req.Name, a.Names())
	}
	if len(a.Raft.Members()) == 1 {
		return nil, errs.Refuse("%s is the only member", m.ID.Name())
	}
	if other := req.By != "" && req.By != a.ID && req.By != m.ID; other {
		if err := a.checkIsDown(ctx, m); err != nil {
			return nil, err
		}
	}
	if m.Voter {
		if err := a.checkQuorumWithout(ctx, m.ID); err != nil {
			return nil, err
		}
	}
	if m.ID == a.ID {
		handOver, err := a.transfer(ctx, "")
		if err != nil {
			return nil, err
		}
		return func() error { return cmp.Or(handOver(), batch.ErrRetry) }, nil
	}
	return func() error { return a.Raft.Remove(m.ID) }, nil
}

// checkIsDown refuses to remove a member that answers because another one says so: that one may have gone mad, and a node
// that was removed ends for good.
func (a *admission) checkIsDown(ctx context.Context, m raftnode.Member) error {
	if m.ID == a.ID { // which removes others for its own users, but never itself
		return errs.Refuse("%s is up, and leads: let it leave", a.Name)
	}
	if !a.isReachable(ctx, m) {
		return nil
	}
	return errs.Refuse("%s answers node %s, which leads: let it leave, or remove it on %[2]s itself", m.ID.Name(),
		a.Name)
}

// checkQuorumWithout refuses to remove a voter when too few of the others are up: the cluster could not go on, nor be helped
// by adding nodes.
func (a *admission) checkQuorumWithout(ctx context.Context, id serverid.ID) error {
	voters, up := 0, 0
	var down []string
	for _, m := range a.Others.All(ctx, a.Replica) {
		if !m.Voter || m.ID == id {
			continue
		}
		voters++
		if m.Err == nil {
			up++
		} else {
			down = append(down, m.ID.Name())
		}
	}
	if voters == 0 {
		return errs.Refuse("%s is the only voter", id.Name())
	}
	if up <= voters/2 {
		return errs.Refuse("without %s there would be no majority: %d of the %d other voters can be reached, but not "+
			"%s", id.Name(), up, voters, strings.Join(down, ", "))
	}
	return nil
}
