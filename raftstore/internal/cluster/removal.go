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

// drop validates a request to remove a member and returns a function that executes it. If the member is the leader, the
// function transfers leadership and returns batch.ErrRetry.
func (a *admission) drop(ctx context.Context, req *request) (ready func() error, err error) {
	if req.ID != "" && !req.ID.Valid() {
		return nil, errs.Refuse("%q is not a valid server ID", req.ID)
	}
	m, ok := a.Raft.Member(req.ID)
	if req.ID == "" {
		m, ok = a.Raft.Named(req.Name)
	}
	if !ok && req.ID != "" {
		if _, other := a.Raft.Named(req.name()); other {
			return nil, errs.Refuse("cannot remove %s: it was replaced by a new node with the same name", req.name())
		}
		// Succeed without a change, because the member was already removed. The request is a retry after a lost
		// response.
		return func() error { return nil }, nil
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

// checkIsDown returns an error if the member m is still reachable. It guards removals requested by another member,
// because the requester may be faulty and a removed node stops permanently.
func (a *admission) checkIsDown(ctx context.Context, m raftnode.Member) error {
	if m.ID == a.ID { // the leader never removes itself at another member's request
		return errs.Refuse("%s is running and is the leader: run \"dc_admin leave\" on that node", a.Name)
	}
	if !a.isReachable(ctx, m) {
		return nil
	}
	return errs.Refuse("%s is still reachable from the leader %s: "+
		"run \"dc_admin leave\" on %[1]s, or \"dc_admin remove\" on %[2]s", m.ID.Name(),
		a.Name)
}

// checkQuorumWithout returns an error unless a majority of the voters other than id is reachable. Otherwise removing id
// would leave a cluster that can neither commit nor add nodes.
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
