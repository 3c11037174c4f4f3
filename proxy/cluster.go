package proxy

import (
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/routing/clusterid"
)

// This file keeps the proxy with one group of servers, its home. home.go defines the groups and the rules.

// takeCensus counts the servers in the list by group. The caller must hold p.mu.
func (p *Proxy) takeCensus() (c census) {
	c.untried = p.untried
	if cur := p.current.Load(); cur != nil && p.isAtHome(cur.u) {
		c.inUse = cur.u.cluster.ID
	}
	for _, u := range p.upstreams {
		if u.removed {
			continue
		}
		c.listed++
		if u.cluster.Unknown {
			continue
		}
		group := p.home.groupOf(u.cluster)
		if group == p.home.group {
			c.atHome++
		}
		if u.link == nil {
			continue
		}
		i := slices.IndexFunc(c.groups, func(t tally) bool { return t.group == group })
		if i < 0 {
			i, c.groups = len(c.groups), append(c.groups, tally{group: group, predecessor: u.cluster.Predecessor})
		}
		t := &c.groups[i]
		t.servers++
		if group != independent || !u.cluster.Unused {
			t.votes++
		}
		if u.clusterSince.After(t.since) {
			t.since = u.clusterSince
		}
	}
	return c
}

// updateHome switches the proxy to another group of servers if a rule in home.go requires it. The caller must hold
// p.mu.
func (p *Proxy) updateHome(now time.Time) {
	if p.parent != nil {
		p.followParent()
		return
	}
	t := homeTiming{startup: p.timing.interval, followAfter: p.timing.followAfter, redial: p.cfg.Timeout}
	p.applyDecision(chooseHome(p.home, p.takeCensus(), now, t))
}

// applyDecision makes d.home the proxy's home. If that home is new, it logs the move and updates the state of each
// server. The caller must hold p.mu.
func (p *Proxy) applyDecision(d decision) {
	previous := p.home.group
	p.home = d.home
	if d.redial {
		p.redial()
	}
	if d.reason == "" {
		return
	}
	p.publishHome()
	switch group := d.home.group; {
	case previous != independent:
		p.cfg.Logger.Warn("switching to another cluster", "cluster", describeGroup(group), "previous", previous,
			"reason", d.reason)
	case group != independent:
		p.cfg.Logger.Info("using cluster", "cluster", group, "reason", d.reason)
	}
	for _, u := range p.upstreams {
		p.updateState(u)
	}
}

// redial ends the backoff of each server that is down, at most once per tick. The caller must hold p.mu.
func (p *Proxy) redial() {
	for _, u := range p.upstreams {
		if u.link == nil && time.Since(u.failedAt) >= p.timing.tick {
			u.nudge()
		}
	}
}

func describeGroup(group clusterid.ID) string {
	if group == independent {
		return "none"
	}
	return group.String()
}

// noteCluster records that the connected server u has reported the cluster c, and applies rule 6 of home.go. The
// caller must hold p.mu.
func (p *Proxy) noteCluster(u *upstream, c clusterid.Info) {
	if c.ID != u.cluster.ID || c.Unknown != u.cluster.Unknown {
		u.clusterSince = time.Now()
	}
	u.cluster, u.reportedAt = c, time.Now()
	if cur := p.current.Load(); cur != nil && cur == u.link && p.home.group == independent {
		if group := p.home.groupOf(c); group != independent && p.mayMoveWith(u) {
			p.applyDecision(p.home.moveTo(group, time.Now(), "the server in use has become one of its nodes"))
		}
	}
	p.updateState(u)
}

// limitState returns the state of the connected server u, given its health. A server is not ready until the proxy knows
// that it belongs to p.home, the group of servers in use. The caller must hold p.mu.
func (p *Proxy) limitState(u *upstream) State {
	switch {
	case !p.home.chosen, mutant.AnyCluster, p.isAtHome(u):
		return u.health
	case u.cluster.Unknown:
		return Waiting
	}
	return Foreign
}

// isAtHome reports whether the server u may receive requests. A server that does not know its cluster counts as
// independent. The caller must hold p.mu.
func (p *Proxy) isAtHome(u *upstream) bool {
	return p.home.chosen && p.home.groupOf(u.cluster) == p.home.group || mutant.AnyCluster
}

// reportForeign logs each server that belongs to another cluster. It waits for the server's next reports first, because
// the nodes of one cluster do not all report a new ID at the same moment. The caller must hold p.mu.
func (p *Proxy) reportForeign(now time.Time) {
	for _, u := range p.upstreams {
		if u.state == Foreign && !u.reportedForeign && now.Sub(u.since) >= 2*p.timing.interval {
			u.reportedForeign = true
			u.log.Error("server belongs to another cluster and gets no requests: correct the server list, or make "+
				"the server join the cluster", "its cluster", describeGroup(u.cluster.ID), "cluster",
				describeGroup(p.home.group))
		}
	}
}
