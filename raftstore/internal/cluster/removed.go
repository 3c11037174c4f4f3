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

// removalWaitFactor is for how many times Timing.Doubt a removal waits for voters that do not answer.
const removalWaitFactor = 20

// checkRemoved asks the cluster whether this node still belongs to it, and where. Only the leader's word counts. A node
// that never belonged to it asks to be taken in.
func (l *loop) checkRemoved() {
	ctx, cancel := context.WithTimeout(l.Context, 2*l.Timing.Hello)
	defer cancel()
	out, err := l.callLeaderVia(ctx, l.otherMembers(), peerrpc.OpMember, request{ID: l.ID, Instance: l.copies.instance})
	if l.copies.stopIfRefused(err) {
		return
	}
	if err != nil && !errors.Is(err, errs.ErrRefused) {
		// The others may have moved, or have taken this node's address for another's, and look for it nowhere.
		l.findMembers(l.Context)
	}
	if err == nil && out.Member && out.Address != l.Address {
		l.announceAddress() // nobody calls here, as long as the others have another one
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
	if l.Dir.Identity().Fresh() { // nobody has taken this node in: the admission in its log was never committed
		if err := l.joinOnce(l.addresses()); err != nil {
			l.setJoinReason(err.Error(), err.Error())
		}
		return
	}
	if l.removalConfirmed(all) {
		l.OnRemoved(out.Reason)
	}
}

// agreeOnLeader tells whether more nodes name one leader than contradict: one that has gone mad could say that it
// leads. Who takes no part in the cluster any more knows of no leader, and does not contradict: the status, which is
// for members, is missing in what such a node and this one say to each other.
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

// confirmed tells whether this node was removed as a leader says, by what other nodes have answered.
//
// A node that was removed ends for good, so the word of one that has gone mad must not be enough: most other voters of
// the last configuration that this node has must say so too. They do so in their answer to hello, as in every release:
// who takes part in the cluster names its leader, and says how it is to members only.
//
// Voters that are silent may have been removed too, or be lost, and would never confirm what is true. After a minute
// nobody waits for them any more. If one that has gone mad is the only other node which answers for so long, the
// cluster has no majority without it, and has to be recovered in any case: Recover takes a node that was removed.
func (l *loop) removalConfirmed(all probe.Results) bool {
	if l.removedSince.IsZero() {
		l.removedSince = time.Now()
	}
	if majorityConfirms(l.ID, l.Others.WithReplacements(l.Context, all)) {
		return true
	}
	return time.Since(l.removedSince) > removalWaitFactor*l.Timing.Leaderless
}

// majorityConfirms tells whether most voters say that the node self is no member. For a voter that has lost its disk, the
// node of that name does which is in its place. self does not count.
func majorityConfirms(self serverid.ID, all probe.Results) bool {
	voters, confirm := 0, 0
	for _, m := range all {
		if m.ID == self || !m.Voter {
			continue
		}
		voters++
		if h := cmp.Or(m.Hello, m.Replacement); h != nil && h.Name() == m.ID.Name() && h.Leader.ID != "" && !h.KnowsRequester() {
			confirm++
		}
	}
	return confirm > voters/2
}
