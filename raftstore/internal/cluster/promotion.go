package cluster

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// A promotion has the leader make a voter of each nonvoter that has what the leader had applied before. One at a time,
// the next when all voters have the last in their logs: voters that don't know each other's votes could not elect one
// of them.
type promotion struct {
	*admission
	before uint64    // what this node had applied at the last look; 0: there was none lately
	last   uint64    // the log index of the last promotion
	when   time.Time // of that
}

// Every is the time between two looks while this node leads and a member does not vote.
func (p *promotion) Interval() time.Duration {
	all := p.Raft.Members()
	if voters, _ := raftnode.Count(all); p.Leads() && voters < len(all) {
		return p.Timing.Tick
	}
	p.before = 0
	return 0
}

// Look makes one of them a voter.
func (p *promotion) Observe(all probe.Results) {
	before := p.before
	p.before, _ = p.State.Applied()
	for _, m := range all {
		h := m.Hello
		if m.Voter || before == 0 || h == nil || h.Phase == datadir.PhaseNew || h.Applied < before ||
			!p.Keys.Compatible(h.SealedBy) { // its key is another than it joined with
			continue
		}
		if lacks := p.laggingVoter(all); lacks != "" {
			p.Logger.Debug("a node that has caught up does not vote yet: another voter has not heard of the last one "+
				"that was made a voter",
				"node", m.ID.Name(), "waits for", lacks)
			return
		}
		p.promote(m.Member)
		return
	}
}

// lacking names a voter whose log does not have the last promotion.
func (p *promotion) laggingVoter(all probe.Results) string {
	for _, m := range all {
		if p.last == 0 || !m.Voter || m.ID == p.ID {
			continue
		}
		if m.Err == nil && m.Hello.LastIndex < p.last || m.Err != nil && time.Since(p.when) < p.Timing.Promotion {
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
		p.Logger.Warn("a node that has caught up was not made a voter", "node", m.ID.Name(), "error", err)
		return
	}
	p.last, p.when = index, time.Now()
	p.Logger.Info("a node has caught up and votes", "node", m.ID.Name(), "id", m.ID, "address", m.Address)
}
