package proxy

import (
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/clusterid"
	"github.com/distcache/distcache/internal/base/mutant"
)

// Staying with one cluster
//
// Each server reports its cluster when the proxy connects, and about once per second afterwards. The proxy sends
// requests only to the servers of one group, its home. A group is either the nodes of one cluster, or all independent
// servers: standalone nodes and servers without a cluster ID. Every other server has the state Foreign. The rules are:
//
//  1. At startup, the home is the group with the most servers in the list. The proxy sends no request until a group has
//     a majority of the list, or all servers have been tried.
//  2. A home that was chosen without a majority is provisional, and yields to a cluster that has a majority. The
//     exception is the cluster from which the home was recovered. That cluster needs only a tie, but it must respond
//     within timing.followAfter, because the proxies that were already running have then left it (rule 4).
//  3. Apart from that, the proxy never leaves its home while a server of the home responds.
//  4. The proxy follows a cluster that was recovered from its home, once the home has been silent for
//     timing.followAfter.
//  5. The proxy follows a group that has replaced its home. That group must have a majority of the list, and no server
//     in the list may still belong to the home as far as the proxy knows. A server that is down may have the only copy
//     of the data.
//  6. If the independent server in use becomes a node of a cluster while it is connected, that cluster is the new home.
//     This happens when other nodes join the server, when it joins them, and when an upgrade gives its cluster an ID.
//     A standalone node that changed while it was down is recognized by its ID, if no independent server responds.

// independent is the group of the servers that are not nodes of a replicated cluster with an ID.
const independent clusterid.ID = 0

// A home is the group of servers that the proxy uses. Proxy.mu guards it.
type home struct {
	group       clusterid.ID // the ID of a cluster, or independent
	chosen      bool         // whether the proxy has made its choice at startup
	provisional bool
	predecessor clusterid.ID // the cluster from which the home was recovered, or 0
	// used is the ID of the cluster whose data the proxy has last used, or 0. It differs from group only if that
	// cluster is a standalone node.
	used     clusterid.ID
	chosenAt time.Time
	heardAt  time.Time // when the proxy last had a connection to a server of the home
}

// groupOf returns the group of a server that reports c. A cluster that has shrunk to one node remains the home. A
// recovered cluster is never independent, because other nodes are expected to join it.
func (h *home) groupOf(c clusterid.Info) clusterid.ID {
	if c.Standalone && c.Predecessor == 0 && c.ID != h.group {
		return independent
	}
	return c.ID
}

// A tally describes the servers of one group that the proxy is connected to.
type tally struct {
	group       clusterid.ID
	predecessor clusterid.ID
	servers     int
	// votes is like servers, but omits standalone nodes that have never stored anything. Such a node may be a member of
	// a cluster whose data directory was emptied.
	votes int
	since time.Time // when the last of these servers connected, or began to report its cluster
}

// succeeds reports whether the group was recovered from the cluster id.
func (t tally) succeeds(id clusterid.ID) bool { return id != 0 && t.predecessor == id }

// A census describes the groups in the server list.
type census struct {
	groups []tally // ordered by their first servers in the list
	listed int     // the number of servers in the list
	// atHome is the number of servers in the list that belonged to the home when they last reported their cluster.
	atHome int
}

// takeCensus counts the servers in the list by group. The caller must hold p.mu.
func (p *Proxy) takeCensus() (c census) {
	for _, u := range p.upstreams {
		if u.removed {
			continue
		}
		if c.listed++; u.cluster.Unknown {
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
		if t.servers++; group != independent || !u.cluster.Unused {
			t.votes++
		}
		if u.clusterSince.After(t.since) {
			t.since = u.clusterSince
		}
	}
	return c
}

// largest returns the group with the most votes among those for which ok is true. In a tie, a cluster wins over the
// independent servers and over a cluster that was recovered from it. Otherwise the first group in the list wins. The
// result is the zero tally if there is none.
func (c census) largest(ok func(tally) bool) (best tally) {
	for _, t := range c.groups {
		winsTie := best.group == independent || best.succeeds(t.group)
		if ok(t) && (best.servers == 0 || t.votes > best.votes || t.votes == best.votes && winsTie) {
			best = t
		}
	}
	return best
}

func (c census) isMajority(servers int) bool { return 2*servers > c.listed }

// chooseHome moves the home if one of the rules requires it. The caller must hold p.mu.
func (p *Proxy) chooseHome(now time.Time) {
	h, c := &p.home, p.takeCensus()
	if cur := p.current.Load(); cur != nil && cur.u.cluster.ID != 0 && p.isAtHome(cur.u) {
		h.used = cur.u.cluster.ID
	}
	own := c.largest(func(t tally) bool { return t.group == h.group })
	best := c.largest(func(tally) bool { return true })
	successor := c.largest(func(t tally) bool { return t.succeeds(h.used) })
	grown := c.largest(func(t tally) bool { return t.group == h.used })
	if own.servers > 0 {
		h.heardAt, h.predecessor = now, own.predecessor
	}
	switch {
	case !h.chosen:
		// Do not let a server that never responds hold up a list of independent servers for a whole timeout.
		impatient := best.group == independent && best.servers > 0 && now.Sub(best.since) >= p.timing.interval
		if c.isMajority(best.votes) || p.untried == 0 || impatient {
			p.moveHome(best.group, "it has the most servers in the list")
			h.provisional = !c.isMajority(best.votes)
		}
	case h.provisional && c.isMajority(own.votes):
		h.provisional = false
	case h.provisional && p.yieldsTo(best, c, now):
		p.moveHome(best.group, "it has the most servers in the list")
		h.provisional = !c.isMajority(best.votes)
	case own.servers > 0 || p.untried > 0:
	case grown.servers > 0:
		p.moveHome(grown.group, "the server that was in use has become one of its nodes")
	case successor.servers > 0:
		// After an outage of the network, the successor may merely have been the first to respond. So keep dialing the
		// home's servers for a whole timeout.
		if now.Sub(h.heardAt) < p.timing.followAfter || now.Sub(successor.since) < p.cfg.Timeout {
			p.redial()
			return
		}
		p.moveHome(successor.group, "it was recovered from the previous cluster, which no longer responds")
		h.provisional = false
	case !c.isMajority(best.servers) || c.atHome > 0 && h.group != independent:
	// Give an emptied member time to hear from its cluster, before taking it for the cluster's replacement.
	case best.group != independent || now.Sub(best.since) >= p.timing.followAfter:
		p.moveHome(best.group, "it has replaced the previous cluster")
	}
}

// yieldsTo reports whether the provisional home must yield to best, the largest group in c (rule 2). The caller must
// hold p.mu.
func (p *Proxy) yieldsTo(best tally, c census, now time.Time) bool {
	switch best.group {
	case independent:
		return false
	case p.home.predecessor:
		return now.Sub(p.home.chosenAt) < p.timing.followAfter
	}
	// A proxy that started while no server responded has no reason to prefer the independent servers.
	return c.isMajority(best.votes) || p.home.heardAt.IsZero() && p.untried == 0
}

// redial ends the backoff of each server that is down, at most once per tick. The caller must hold p.mu.
func (p *Proxy) redial() {
	for _, u := range p.upstreams {
		if u.link == nil && time.Since(u.failedAt) >= p.timing.tick {
			u.nudge()
		}
	}
}

// moveHome makes group the home, for the reason why. The caller must hold p.mu.
func (p *Proxy) moveHome(group clusterid.ID, why string) {
	switch h := &p.home; {
	case h.group != independent:
		p.cfg.Logger.Warn("switching to another cluster", "cluster", describeGroup(group), "previous", h.group,
			"reason", why)
	case group != independent:
		p.cfg.Logger.Info("using cluster", "cluster", group, "reason", why)
	}
	p.home.group, p.home.used, p.home.predecessor = group, group, 0
	p.home.chosen, p.home.chosenAt = true, time.Now()
	for _, u := range p.upstreams {
		p.updateState(u)
	}
}

func describeGroup(group clusterid.ID) string {
	if group == independent {
		return "none"
	}
	return group.String()
}

// noteCluster records that the connected server u has reported the cluster c, and applies rule 6. The caller must hold
// p.mu.
func (p *Proxy) noteCluster(u *upstream, c clusterid.Info) {
	if c.ID != u.cluster.ID || c.Unknown != u.cluster.Unknown {
		u.clusterSince = time.Now()
	}
	u.cluster = c
	if cur := p.current.Load(); cur != nil && cur == u.link && p.home.group == independent {
		if group := p.home.groupOf(c); group != independent {
			p.moveHome(group, "the server in use has become one of its nodes")
		}
	}
	p.updateState(u)
}

// limitState returns the state of the connected server u, given its health. A server is not ready until the proxy knows
// that it belongs to the home. The caller must hold p.mu.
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
