package cluster

import (
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// replacedWaitFactor is for how many times Timing.Doubt a node is without a leader before it believes that its cluster
// goes on without it.
const replacedWaitFactor = 5

// A losses finds out what has become of members that do not answer: whether they have lost their directories, and too
// many for a leader ever to be elected again; and whether they go on without this node, in a cluster that was
// recovered.
type quorumLossDetector struct {
	*Member
	lastLeader  time.Time // when there last was a leader
	twoClusters bool      // that was said
}

// Every is the time between two looks.
func (d *quorumLossDetector) Interval() time.Duration { return d.Timing.Leaderless }

// Look asks who is in the places of members that do not answer.
func (d *quorumLossDetector) Observe(all probe.Results) {
	if d.hasLeader() {
		d.lastLeader = time.Now()
	}
	all = d.Others.WithReplacements(d.Context, all)
	for _, m := range all {
		if !replaced(d.ID, all, m.Replacement) {
			continue
		}
		if d.hasLeader() {
			d.logTwoClusters(m.Replacement.Name())
		} else if time.Since(d.lastLeader) >= replacedWaitFactor*d.Timing.Leaderless {
			d.OnRemoved("the cluster was recovered from what " + m.Replacement.Name() + " had, and goes on without this node")
			return
		}
	}
	why := ""
	if !d.hasLeader() && len(all) > 0 {
		why = d.QuorumLossReason(all)
	}
	d.setStuck(why)
}

// replaced tells whether a node says that this one, self, has no part any more in its cluster, which was recovered from
// what another member had.
//
// A majority that has a leader goes on: it has what was acknowledged, and neither a recovery by mistake nor a member
// that has gone mad may end it. Nor may they while it elects another leader.
func replaced(self serverid.ID, all probe.Results, by *probe.Hello) bool {
	return by != nil && slices.Contains(by.Replaced, self) &&
		slices.ContainsFunc(all, func(m probe.Result) bool { return m.ID.Name() == by.Name() })
}

func (d *quorumLossDetector) logTwoClusters(other string) {
	if !d.twoClusters {
		d.twoClusters = true
		d.Logger.Error("there are two clusters: one was recovered from what a member had, while the others go on; "+
			"stop one of the two, and empty its directories", "recovered from", other)
	}
}
