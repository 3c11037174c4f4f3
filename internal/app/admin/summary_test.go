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
		"LXF":       "n2 is down. The cluster is serving with 2 of 3 nodes.",
		"LXB":       "n2 is down. n3 is not ready. The cluster is serving with 1 of 3 nodes.",
		"LFK":       "n3 is unable to decrypt stored data. The cluster is serving with 3 of 3 nodes.",
		"Lxx":       "n2 and n3 are down. The cluster is serving with 1 of 3 nodes.",
		"LXX":       "n2 and n3 are down. The cluster is not serving: it needs 2 of its 3 voters.",
		"CXC":       "n2 is down. The cluster is not serving: it has no leader.",
		"CXF":       "n2 is unreachable from n1. The cluster may still be serving: n3 follows a leader.",
		"BXB":       "n2 is unreachable from n1. The cluster may still be serving: n1 follows the leader n2.",
		"BXX":       "n2 and n3 are unreachable from n1. The cluster may still be serving: n1 follows the leader n2.",
		"LFFFFXXXX": "4 nodes are down. The cluster is serving with 5 of 9 nodes.",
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
	if got := p.ServiceState(); got != "b is down. The proxy is serving with 1 of 2 servers." {
		t.Error(got)
	}
	p.Servers[0].State = "waiting"
	if got := p.ServiceState(); got != "b is down. a is not ready. The proxy is not serving: no server is ready." {
		t.Error(got)
	}
}
