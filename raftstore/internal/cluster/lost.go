package cluster

import (
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// replacedPatience is for how many times Timing.Doubt a node is without a leader before it believes that its cluster
// goes on without it.
const replacedPatience = 5

// A losses finds out what has become of members that do not answer: whether they have lost their directories, and too
// many for a leader ever to be elected again; and whether they go on without this node, in a cluster that was
// recovered.
type losses struct {
	*Member
	led         time.Time // when there last was a leader
	twoClusters bool      // that was said
}

// Every is the time between two looks.
func (l *losses) Every() time.Duration { return l.Timing.Doubt }

// Look asks who is in the places of members that do not answer.
func (l *losses) Look(all probe.Answers) {
	if l.hasLeader() {
		l.led = time.Now()
	}
	all = l.Others.InPlaces(l.Context, all)
	for _, m := range all {
		if !replaced(l.ID, all, m.Instead) {
			continue
		}
		if l.hasLeader() {
			l.sayTwoClusters(m.Instead.Name())
		} else if time.Since(l.led) >= replacedPatience*l.Timing.Doubt {
			l.Removed("the cluster was recovered from what " + m.Instead.Name() + " had, and goes on without this node")
			return
		}
	}
	why := ""
	if !l.hasLeader() && len(all) > 0 {
		why = l.Lost(all)
	}
	l.setStuck(why)
}

// replaced tells whether a node says that this one, self, has no part any more in its cluster, which was recovered from
// what another member had.
//
// A majority that has a leader goes on: it has what was acknowledged, and neither a recovery by mistake nor a member
// that has gone mad may end it. Nor may they while it elects another leader.
func replaced(self serverid.ID, all probe.Answers, by *probe.Hello) bool {
	return by != nil && slices.Contains(by.Replaced, self) &&
		slices.ContainsFunc(all, func(m probe.Answer) bool { return m.ID.Name() == by.Name() })
}

func (l *losses) sayTwoClusters(other string) {
	if !l.twoClusters {
		l.twoClusters = true
		l.Logger.Error("there are two clusters: one was recovered from what a member had, while the others go on; "+
			"stop one of the two, and empty its directories", "recovered from", other)
	}
}
