package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
)

// replaceLeader moves leadership from the current leader to any other voter.
func (m *Member) replaceLeader(ctx context.Context) error {
	// First find out who leads now, with a request for which the leader confirms its leadership with a quorum. This
	// node may have missed a leader change, and would mistake the news of that change for the result of the transfer.
	confirmed, err := m.callLeader(ctx, peerrpc.OpMember, request{ID: m.ID})
	if err != nil {
		return err
	}
	if _, err := m.callLeader(ctx, peerrpc.OpTransfer, request{replace: confirmed.leader}); err != nil {
		return err
	}
	// Wait briefly until this node knows the new leader, so that the caller finds it in the node's status.
	ctx, cancel := context.WithTimeout(ctx, m.Timing.Hello)
	defer cancel()
	for {
		news := m.Raft.LeaderChanged()
		if now := m.Raft.LeaderID(); now != "" && now != confirmed.leader || !wait.Poll(ctx, news) {
			return nil
		}
	}
}

// transfer chooses the next leader, and returns a function that transfers leadership to it. If name is empty, it picks
// the healthiest reachable voter, and among equals the most up-to-date. Before it returns, transfer waits for that
// voter to catch up. Doing so during the transfer itself would block writes for too long.
func (a *admission) transfer(ctx context.Context, name string) (ready func() error, err error) {
	if name == a.Name {
		return func() error { return nil }, nil
	}
	here, _ := a.State.Applied()
	var best raftnode.Member
	var applied uint64
	var bestLags bool
	var problem error
	for _, m := range a.Others.All(ctx, a.Replica) {
		if m.ID == a.ID || name != "" && m.ID.Name() != name {
			continue
		}
		if !m.Voter {
			problem = errs.Refuse("%s is not a voter yet", m.ID.Name())
			continue
		}
		if m.Err != nil {
			problem = errs.Refuse("%s is unreachable at %s", m.ID.Name(), m.Address)
			continue
		}
		if a.Health.Damaged(m.ID, time.Now()) {
			problem = errs.Refuse("the files of %s are damaged", m.ID.Name())
			continue
		}
		if name != "" && a.Health.TooSlow(m.ID, a.SlowDisk, time.Now()) {
			problem = errs.Refuse("the disk of %s is slow, and all writes would wait for it", name)
			continue
		}
		// A voter that is not ready may be too far behind to take over, however healthy it is.
		lags := m.Hello.Reason != "" && m.Hello.Applied < here || m.Hello.IsCandidate()
		better := cmp.Or(a.Health.Compare(m.ID, best.ID, time.Now()), cmp.Compare(applied, m.Hello.Applied)) < 0
		if best.ID == "" || bestLags && !lags || bestLags == lags && better {
			best = m.Member
			applied = m.Hello.Applied
			bestLags = lags
		}
	}
	switch {
	case best.ID != "":
	case problem != nil:
		return nil, problem
	case name == "":
		return nil, errs.Refuse("%s is the only member", a.Name)
	default:
		return nil, errs.Refuse("there is no node %s; the members are %s", name, a.Names())
	}
	if applied < here || bestLags {
		if err := a.awaitSuccessor(ctx, best, here); err != nil {
			return nil, err
		}
	}
	return func() error { return a.Raft.HandOver(ctx, best) }, nil
}

// awaitSuccessor waits until the member m has applied the Raft log up to index, and is not a candidate.
//
// hashicorp/raft ignores a request to take over on a candidate. The loser of a fast election stays one until its
// election times out, although it follows the winner meanwhile. That takes up to two heartbeat timeouts, or up to
// twenty on slow disks. awaitSuccessor does not wait for the latter, so the transfer then fails and must be repeated.
func (a *admission) awaitSuccessor(ctx context.Context, m raftnode.Member, index uint64) error {
	const pause = 20 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, max(a.Timing.Hello, 2*a.Heartbeat))
	defer cancel()
	for range wait.Ticks(ctx, pause) {
		if h, err := a.Others.Probe(ctx, a.Raft.Peer(m)); err == nil && h.Applied >= index && !h.IsCandidate() {
			return nil
		}
	}
	return fmt.Errorf("leadership transfer failed: %s has not caught up: %w", m.ID.Name(), ctx.Err())
}
