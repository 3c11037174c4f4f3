package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/distcache/distcache/raftstore"
)

// maxNamed is the maximum number of nodes that a summary sentence lists by name. For more nodes it gives only the
// count.
const maxNamed = 3

// ServiceState says whether the cluster is serving, and then which members are down, as seen by o.Node. An example is
// "The cluster is serving with 2 of 3 nodes. n2 is down."
func (o Overview) ServiceState() string {
	text, _ := o.serviceState()
	return text
}

// serviceState is like ServiceState, and also reports whether the cluster lacks a quorum or a leader.
func (o Overview) serviceState() (text string, isOutage bool) {
	if len(o.Members) == 0 {
		return o.Node + " is not serving: it is not a member of a cluster yet.", true
	}
	if o.Members[0].Role == RoleMemory {
		return o.Node + " is serving.", false
	}
	var down, notReady, lackKey []string
	var follower string // follower is a member that follows a leader.
	var voters, votersUp int
	hasLeader := false
	for _, m := range o.Members {
		up := m.Role != raftstore.RoleUnreachable
		hasLeader = hasLeader || m.Role == raftstore.RoleLeader
		if m.Role == raftstore.RoleFollower && (follower == "" || m.Name < follower) {
			follower = m.Name
		}
		if m.Voter {
			voters++
		}
		if m.Voter && up {
			votersUp++
		}
		if m.Undecryptable > 0 {
			lackKey = append(lackKey, m.Name)
		}
		hasServingRole := m.Role == raftstore.RoleLeader || m.Role == raftstore.RoleFollower
		if !up {
			down = append(down, m.Name)
		} else if m.Reason != "" || !hasServingRole {
			notReady = append(notReady, m.Name)
		}
	}
	details := namesAre(lackKey, "nodes", "unable to decrypt stored data")
	// The leader may be working although it does not respond to o.Node. If a member still follows the leader, the
	// leader's heartbeats are reaching that member.
	if !hasLeader && (o.Leader != "" || follower != "") {
		evidence := follower + " follows a leader."
		if o.Leader != "" {
			evidence = o.Node + " follows the leader " + o.Leader + "."
		}
		details = namesAre(down, "nodes", "unreachable from "+o.Node) + details
		return "The cluster may still be serving: " + evidence + details, false
	}
	details = namesAre(down, "nodes", "down") + details
	switch quorum := voters/2 + 1; {
	case votersUp < quorum:
		return fmt.Sprintf("The cluster is not serving: it needs %d of its %d voters.", quorum, voters) + details, true
	case !hasLeader:
		return "The cluster is not serving: it has no leader." + details, true
	}
	verdict := servingWith("cluster", len(o.Members)-len(down)-len(notReady), len(o.Members), "node")
	return verdict + details + namesAre(notReady, "nodes", "not ready"), false
}

// ServiceState says whether the proxy is serving clients, and then which upstream servers are down.
func (p Proxy) ServiceState() string {
	var down, foreign, notReady []string
	for _, s := range p.Servers {
		switch s.State {
		case "ready":
		case "down":
			down = append(down, s.Name)
		case "foreign":
			foreign = append(foreign, s.Name)
		default:
			notReady = append(notReady, s.Name)
		}
	}
	verdict := servingWith("proxy", len(p.Servers)-len(down)-len(foreign)-len(notReady), len(p.Servers), "server")
	return verdict + namesAre(down, "servers", "down") + namesAre(foreign, "servers", "in another cluster") +
		namesAre(notReady, "servers", "not ready")
}

// namesAre returns a sentence such as " n2 and n3 are down.", or "" if there are no names.
func namesAre(names []string, plural, state string) string {
	slices.Sort(names)
	switch last := len(names) - 1; {
	case last < 0:
		return ""
	case last == 0:
		return fmt.Sprintf(" %s is %s.", names[0], state)
	case last < maxNamed:
		return fmt.Sprintf(" %s and %s are %s.", strings.Join(names[:last], ", "), names[last], state)
	}
	return fmt.Sprintf(" %d %s are %s.", len(names), plural, state)
}

// servingWith returns a sentence such as "The cluster is serving with 2 of 3 nodes."
func servingWith(service string, ready, all int, unit string) string {
	switch {
	case ready == 0:
		return fmt.Sprintf("The %s is not serving: no %s is ready.", service, unit)
	case all == 1:
		return fmt.Sprintf("The %s is serving with its only %s.", service, unit)
	}
	return fmt.Sprintf("The %s is serving with %d of %d %ss.", service, ready, all, unit)
}
