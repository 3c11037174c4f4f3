package proxy

import (
	"time"

	"github.com/distcache/distcache/internal/routing/clusterid"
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
//
// This file decides, with pure functions. cluster.go gathers their input and applies their decisions.

// independent is the group of the servers that are not nodes of a replicated cluster with an ID.
const independent clusterid.ID = 0

// A home is the group of servers that the proxy uses. Proxy.mu guards it.
type home struct {
	group       clusterid.ID // the ID of a cluster, or independent
	chosen      bool         // whether the proxy has made its choice at startup
	provisional bool         // whether the home was chosen without a majority (rule 2)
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
	groups  []tally // ordered by their first servers in the list
	listed  int     // the number of servers in the list
	untried int     // the number of servers whose first connection attempt has not finished
	// atHome is the number of servers in the list that belonged to the home when they last reported their cluster.
	atHome int
	// inUse is the cluster ID that the active server reports. It is 0 unless that server belongs to the home.
	inUse clusterid.ID
}

// largest returns the group with the most votes among those for which ok is true. In a tie, a cluster wins over the
// independent servers and over a cluster that was recovered from it. Otherwise the first group in the list wins. The
// result is the zero tally if there is none.
func (c census) largest(ok func(tally) bool) (best tally) {
	for _, t := range c.groups {
		winsTie := best.group == independent || best.succeeds(t.group)
		beatsBest := t.votes > best.votes || t.votes == best.votes && winsTie
		if ok(t) && (best.servers == 0 || beatsBest) {
			best = t
		}
	}
	return best
}

func (c census) isMajority(servers int) bool { return 2*servers > c.listed }

// best returns the largest of all groups.
func (c census) best() tally { return c.largest(func(tally) bool { return true }) }

// of returns the tally of group. The tally is zero if no server of the group is connected.
func (c census) of(group clusterid.ID) tally {
	return c.largest(func(t tally) bool { return t.group == group })
}

// homeTiming holds the durations that the rules depend on.
type homeTiming struct {
	// startup is how long independent servers wait at startup for the servers that have not been tried.
	startup time.Duration
	// followAfter is timing.followAfter: how long the home must be silent before the proxy follows its successor.
	followAfter time.Duration
	// redial is how long the proxy keeps dialing the home's servers after a successor has responded.
	redial time.Duration
}

// A decision is the result of chooseHome.
type decision struct {
	home   home   // the home from now on
	reason string // why the proxy has chosen a new home; empty if it has not
	redial bool   // whether the servers that are down must be dialed without their backoff
}

// chooseHome applies the rules to the home h, given the servers c at the time now.
func chooseHome(h home, c census, now time.Time, t homeTiming) decision {
	if c.inUse != 0 {
		h.used = c.inUse
	}
	own := c.of(h.group)
	if own.servers > 0 {
		h.heardAt, h.predecessor = now, own.predecessor
	}
	switch {
	case !h.chosen:
		return h.chooseAtStartup(c, now, t)
	case h.provisional && c.isMajority(own.votes):
		h.provisional = false
	case h.provisional && h.mustYield(c, now, t):
		return h.moveToBest(c, now)
	case own.servers == 0 && c.untried == 0: // Rule 3 holds the proxy only while a server of the home responds.
		return h.leaveSilentHome(c, now, t)
	}
	return decision{home: h}
}

// chooseAtStartup applies rule 1.
func (h home) chooseAtStartup(c census, now time.Time, t homeTiming) decision {
	best := c.best()
	// Do not let a server that never responds hold up a list of independent servers for a whole timeout.
	impatient := best.group == independent && best.servers > 0 && now.Sub(best.since) >= t.startup
	if c.isMajority(best.votes) || c.untried == 0 || impatient {
		return h.moveToBest(c, now)
	}
	return decision{home: h}
}

// mustYield reports whether the provisional home h must yield to the largest group in c (rule 2).
func (h home) mustYield(c census, now time.Time, t homeTiming) bool {
	best := c.best()
	switch best.group {
	case independent:
		return false
	case h.predecessor:
		return now.Sub(h.chosenAt) < t.followAfter
	}
	// A proxy that started while no server responded has no reason to prefer the independent servers.
	return c.isMajority(best.votes) || h.heardAt.IsZero() && c.untried == 0
}

// leaveSilentHome applies rules 6, 4 and 5, in that order, to a home none of whose servers responds.
func (h home) leaveSilentHome(c census, now time.Time, t homeTiming) decision {
	if grown := c.of(h.used); grown.servers > 0 {
		return h.moveTo(grown.group, now, "the server that was in use has become one of its nodes")
	}
	if successor := c.largest(func(t tally) bool { return t.succeeds(h.used) }); successor.servers > 0 {
		// After an outage of the network, the successor may merely have been the first to respond.
		if now.Sub(h.heardAt) < t.followAfter || now.Sub(successor.since) < t.redial {
			return decision{home: h, redial: true}
		}
		h.provisional = false
		return h.moveTo(successor.group, now, "it was recovered from the previous cluster, which no longer responds")
	}
	best := c.best()
	homeIsGone := c.atHome == 0 || h.group == independent
	// A standalone server may be an emptied member that is about to rejoin, so do not follow it at once.
	mayBeEmptied := best.group == independent && now.Sub(best.since) < t.followAfter
	if c.isMajority(best.servers) && homeIsGone && !mayBeEmptied {
		return h.moveTo(best.group, now, "it has replaced the previous cluster")
	}
	return decision{home: h}
}

// moveToBest makes the largest group in c the home. That home is provisional unless it has a majority.
func (h home) moveToBest(c census, now time.Time) decision {
	best := c.best()
	h.provisional = !c.isMajority(best.votes)
	return h.moveTo(best.group, now, "it has the most servers in the list")
}

// moveTo makes group the home, for the given reason.
func (h home) moveTo(group clusterid.ID, now time.Time, reason string) decision {
	h.group = group
	h.used = group
	h.predecessor = 0
	h.chosen, h.chosenAt = true, now
	return decision{home: h, reason: reason}
}
