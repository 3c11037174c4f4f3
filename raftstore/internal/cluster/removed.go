package cluster

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// removalWaitFactor is how long a node waits for unreachable voters to confirm its removal, as a multiple of
// Timing.Leaderless.
const removalWaitFactor = 20

// checkRemoved asks the leader whether this node is still a member. If the node was removed, and the other voters
// confirm that, checkRemoved stops it. A node that never became a member asks to join again instead.
func (l *loop) checkRemoved() {
	ctx, cancel := context.WithTimeout(l.Context, 2*l.Timing.Hello)
	defer cancel()
	out, err := l.callLeaderVia(ctx, l.otherMembers(), peerrpc.OpMember, request{ID: l.ID, Instance: l.copies.instance})
	if l.copies.stopIfRefused(err) {
		return
	}
	if err != nil && !errors.Is(err, errs.ErrRefused) {
		// No leader responded, so search for the members, which may have moved. They may be unable to contact this node
		// themselves, if they have assigned its address to another member.
		l.findMembers(l.Context)
	}
	if err == nil && out.Member && out.Address != l.Address {
		// Announce this node's new address, because the other members are still dialing its old address.
		l.announceAddress()
	}
	if out.Member {
		l.removedSince = time.Time{}
	}
	if err != nil || out.Member {
		return
	}
	all := l.Others.All(l.Context, l.Replica)
	if !agreeOnLeader(all) {
		return
	}
	// This node was admitted but never became a member, so the log entry that added it must have been lost. Ask to join
	// again.
	if l.Dir.Identity().Fresh() {
		if err := l.joinOnce(l.addresses()); err != nil {
			l.setJoinReason(err.Error(), err.Error())
		}
		return
	}
	if l.removalConfirmed(all) {
		l.OnRemoved(out.Reason)
		return
	}
	// Search for the members, because a voter that could confirm this node's removal may have changed its address.
	l.findMembers(l.Context)
}

// agreeOnLeader reports whether the probed nodes agree on who the leader is: more nodes must name one leader than
// contradict it. This guards against a faulty node that claims to be the leader. A node never counts as contradicting
// if it does not regard this node as a member, because it may have been removed itself.
func agreeOnLeader(all probe.Results) bool {
	names := make(map[serverid.ID]int)
	var leader serverid.ID
	for _, m := range all {
		if m.Hello != nil && m.Hello.Leader.ID != "" {
			id := m.Hello.Leader.ID
			names[id]++
			if names[id] > names[leader] {
				leader = id
			}
		}
	}
	against := 0
	for _, m := range all {
		if m.Hello != nil && m.Hello.Leader.ID != leader && m.Hello.KnowsRequester() {
			against++
		}
	}
	return names[leader] > against
}

// removalConfirmed reports whether the other voters confirm a leader's claim that this node was removed.
//
// A removed node stops permanently, so the claim of one possibly faulty node is not enough. A majority of the other
// voters must agree. A voter agrees if it has a leader but withholds its status from this node, because a node sends
// its status only to members.
//
// Unreachable voters may never confirm, so after a minute the claim is accepted without them. A false claim does little
// harm then. With so many voters unreachable, an operator must recover the cluster anyway, and can use this node's data
// to do so.
func (l *loop) removalConfirmed(all probe.Results) bool {
	if l.removedSince.IsZero() {
		l.removedSince = time.Now()
	}
	if majorityConfirms(l.ID, l.Others.WithReplacements(l.Context, all)) {
		return true
	}
	return time.Since(l.removedSince) > removalWaitFactor*l.Timing.Leaderless
}

// majorityConfirms reports whether a majority of the other voters confirm that the server self is no longer a member. A
// voter may have lost its disk and restarted under a new server ID. Its response still counts if it has the same name
// and address.
func majorityConfirms(self serverid.ID, all probe.Results) bool {
	voters, confirm := 0, 0
	for _, m := range all {
		if m.ID == self || !m.Voter {
			continue
		}
		voters++
		h := cmp.Or(m.Hello, m.Replacement)
		if h != nil && h.Name() == m.ID.Name() && h.Leader.ID != "" && !h.KnowsRequester() {
			confirm++
		}
	}
	return confirm > voters/2
}
