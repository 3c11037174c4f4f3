package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestServiceState(t *testing.T) {
	kinds := map[rune]raftstore.Member{
		'L': {Voter: true, Role: raftstore.RoleLeader},
		'F': {Voter: true, Role: raftstore.RoleFollower},
		'C': {Voter: true, Role: raftstore.RoleCandidate},
		'B': {Voter: true, Role: raftstore.RoleFollower, Reason: "catching up"},
		'K': {Voter: true, Role: raftstore.RoleFollower, Process: raftstore.Process{Undecryptable: 1}},
		'X': {Voter: true, Role: raftstore.RoleUnreachable},
		'x': {Role: raftstore.RoleUnreachable},
	}
	for members, want := range map[string]string{
		"":          "n1 is not serving: it is not a member of a cluster yet.",
		"L":         "The cluster is serving with its only node.",
		"LFF":       "The cluster is serving with 3 of 3 nodes.",
		"LXF":       "The cluster is serving with 2 of 3 nodes. n2 is down.",
		"LXB":       "The cluster is serving with 1 of 3 nodes. n2 is down. n3 is not ready.",
		"LFK":       "The cluster is serving with 3 of 3 nodes. n3 is unable to decrypt stored data.",
		"Lxx":       "The cluster is serving with 1 of 3 nodes. n2 and n3 are down.",
		"LXX":       "The cluster is not serving: it needs 2 of its 3 voters. n2 and n3 are down.",
		"CXC":       "The cluster is not serving: it has no leader. n2 is down.",
		"CXF":       "The cluster may still be serving: n3 follows a leader. n2 is unreachable from n1.",
		"BXB":       "The cluster may still be serving: n1 follows the leader n2. n2 is unreachable from n1.",
		"BXX":       "The cluster may still be serving: n1 follows the leader n2. n2 and n3 are unreachable from n1.",
		"LFFFFXXXX": "The cluster is serving with 5 of 9 nodes. 4 nodes are down.",
	} {
		var list []raftstore.Member
		for i, kind := range members {
			m := kinds[kind]
			m.Name = fmt.Sprint("n", i+1)
			list = append(list, m)
		}
		s := raftstore.Status{Node: "n1"}
		if strings.HasPrefix(members, "B") {
			s.Leader = "n2"
		}
		if got := Summarize(s, list).Summary; got != want {
			t.Errorf("%q: got %q, want %q", members, got, want)
		}
	}
}

func TestProxyServiceState(t *testing.T) {
	p := Proxy{Servers: []ProxyServer{{Name: "a", State: "ready"}, {Name: "b", State: "down"}}}
	if got := p.ServiceState(); got != "The proxy is serving with 1 of 2 servers. b is down." {
		t.Error(got)
	}
	p.Servers[0].State = "waiting"
	if got := p.ServiceState(); got != "The proxy is not serving: no server is ready. b is down. a is not ready." {
		t.Error(got)
	}
}
