package cluster

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A promotion runs on the leader, and turns nonvoters into voters once they have caught up. It promotes one node at a
// time, and first waits until all voters have stored the previous promotion. Otherwise the voters could disagree on who
// may vote, and fail to elect a leader.
type promotion struct {
	*admission
	// before is the leader's applied index when the nonvoters were last checked, or 0 if that was not recent. A
	// nonvoter counts as caught up once it has applied that index.
	before uint64
	last   uint64    // last is the Raft log index of the last promotion.
	when   time.Time // when is the time of the last promotion.
}

// Interval implements [probe.Watcher]. It returns 0 unless this node is the leader and the cluster has a nonvoter.
func (p *promotion) Interval() time.Duration {
	all := p.Raft.Members()
	if voters, _ := raftnode.Count(all); p.Leads() && voters < len(all) {
		return p.Timing.Tick
	}
	p.before = 0
	return 0
}

// Observe implements [probe.Watcher]. It promotes at most one nonvoter that has caught up.
func (p *promotion) Observe(all probe.Results) {
	before := p.before
	p.before, _ = p.State.Applied()
	for _, m := range all {
		h := m.Hello
		if m.Voter || h == nil {
			continue
		}
		hasCaughtUp := before != 0 && h.Phase != datadir.PhaseNew && h.Applied >= before
		// Do not promote a node whose encryption key has become incompatible since it joined.
		if !hasCaughtUp || !p.Keys.Compatible(h.SealedBy) {
			continue
		}
		if lacks := p.laggingVoter(all); lacks != "" {
			p.Logger.Debug("promotion delayed: another voter has not yet stored "+
				"the previous promotion",
				"node", m.ID.Name(), "waits for", lacks)
			return
		}
		p.promote(m.Member)
		return
	}
}

// laggingVoter returns the name of a voter whose Raft log still lacks the latest promotion of a nonvoter, or "" if
// there is none. An unreachable voter is ignored once Timing.Promotion has passed since that promotion.
func (p *promotion) laggingVoter(all probe.Results) string {
	for _, m := range all {
		if p.last == 0 || !m.Voter || m.ID == p.ID {
			continue
		}
		lacksPromotion := m.Err == nil && m.Hello.LastIndex < p.last
		mayStillRespond := m.Err != nil && time.Since(p.when) < p.Timing.Promotion
		if lacksPromotion || mayStillRespond {
			return m.ID.Name()
		}
	}
	return ""
}

func (p *promotion) promote(m raftnode.Member) {
	p.configMu.Lock()
	defer p.configMu.Unlock()
	if now, ok := p.Raft.Member(m.ID); !ok || now != m {
		return
	}
	index, err := p.Raft.Promote(m)
	if err != nil {
		p.Logger.Warn("cannot promote a caught-up node to voter", "node", m.ID.Name(), "error", err)
		return
	}
	p.last, p.when = index, time.Now()
	p.Logger.Info("node has caught up and is now a voter", "node", m.ID.Name(), "id", m.ID, "address", m.Address)
}
