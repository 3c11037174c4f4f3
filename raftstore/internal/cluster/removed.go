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

// checkRemoved asks the leader whether this node is still a member, and at which address. It stops the node if the
// removal is confirmed. A node that was never a member asks to join instead.
func (l *loop) checkRemoved() {
	ctx, cancel := context.WithTimeout(l.Context, 2*l.Timing.Hello)
	defer cancel()
	out, err := l.callLeaderVia(ctx, l.otherMembers(), peerrpc.OpMember, request{ID: l.ID, Instance: l.copies.instance})
	if l.copies.stopIfRefused(err) {
		return
	}
	if err != nil && !errors.Is(err, errs.ErrRefused) {
		// The other members may have moved. They may also have assigned this node's address to another member, and so
		// have no address for this node.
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
	// Ask to join again if this node was never a member: the entry that admitted it was not committed.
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

// agreeOnLeader reports whether the hello responses in all agree on the leader: more nodes must name that leader than
// contradict it. This guards against a faulty node that claims to be the leader. A node that does not regard this node
// as a member, for example because it was removed itself, does not count as contradicting.
func agreeOnLeader(all probe.Results) bool {
	names := make(map[serverid.ID]int)
	var leader serverid.ID
	for _, m := range all {
		if m.Hello != nil && m.Hello.Leader.ID != "" {
			id := m.Hello.Leader.ID
			if names[id]++; names[id] > names[leader] {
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

// removalConfirmed reports whether the other nodes' hello responses confirm a leader's claim that this node was
// removed.
//
// A removed node stops permanently, so the claim of one possibly faulty node is not enough. A majority of the other
// voters in this node's last configuration must agree. A voter agrees by naming a leader while withholding its status,
// which every release sends only to members.
//
// Unreachable voters may have been removed or lost themselves, and would never confirm. So the claim is accepted
// without them after a minute. If a faulty node is the only one that responds for that long, the cluster has no quorum
// without it and must be recovered anyway, and Recover accepts a removed node.
func (l *loop) removalConfirmed(all probe.Results) bool {
	if l.removedSince.IsZero() {
		l.removedSince = time.Now()
	}
	if majorityConfirms(l.ID, l.Others.WithReplacements(l.Context, all)) {
		return true
	}
	return time.Since(l.removedSince) > removalWaitFactor*l.Timing.Leaderless
}

// majorityConfirms reports whether a majority of the other voters confirm that the server self is no longer a member.
// If a voter has lost its disk, the node with the same name at the voter's address responds in its place.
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
