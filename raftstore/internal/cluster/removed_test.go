package cluster

import (
	"io"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// helloFrom returns a probe result in which the voter id names leader as its leader. member says whether the voter
// regards the requester as a member.
func helloFrom(id, leader serverid.ID, member bool) probe.Result {
	h := &probe.Hello{ID: id, Leader: peernet.Peer{ID: leader}}
	if member {
		h.Self = string(id)
	}
	return probe.Result{Member: raftnode.Member{ID: id, Voter: true}, Hello: h}
}

// TestAgreeOnLeader checks that working members can outvote a node that falsely claims to be the leader, and that
// removed nodes do not count against a leader.
func TestAgreeOnLeader(t *testing.T) {
	for what, c := range map[string]struct {
		results probe.Results
		agrees  bool
	}{
		"no responses":        {probe.Results{{Err: io.EOF}}, false},
		"there is no leader":  {probe.Results{helloFrom("n1", "", true), helloFrom("n2", "", true)}, false},
		"this node is out":    {probe.Results{helloFrom("n1", "n1", false), helloFrom("n2", "n1", false)}, true},
		"one is faulty":       {probe.Results{helloFrom("n1", "n1", false), helloFrom("n2", "", true)}, false},
		"two claim to lead":   {probe.Results{helloFrom("n1", "n1", false), helloFrom("n2", "n2", true)}, false},
		"another was removed": {probe.Results{helloFrom("n1", "n1", false), helloFrom("n2", "", false)}, true},
		"another was down": {probe.Results{helloFrom("n1", "n1", false), helloFrom("n4", "n1", false),
			helloFrom("n2", "", true)}, true},
	} {
		if got := agreeOnLeader(c.results); got != c.agrees {
			t.Errorf("%s: %v", what, got)
		}
	}
}

// TestMajorityConfirmsRemoval checks that a node accepts its removal only if a majority of the other voters confirm it.
// Nonvoters and nodes that know no leader do not count.
func TestMajorityConfirmsRemoval(t *testing.T) {
	self := helloFrom("n3", "n1", false)
	silent := func(id serverid.ID) probe.Result {
		return probe.Result{Member: raftnode.Member{ID: id, Voter: true}, Err: io.EOF}
	}
	lost, nonvoter := silent("n2"), helloFrom("n4", "n1", false)
	lost.Replacement, nonvoter.Voter = helloFrom("n2/00000002", "n1", false).Hello, false
	n1 := helloFrom("n1", "n1", false)
	for what, c := range map[string]struct {
		all       probe.Results
		confirmed bool
	}{
		"both others":           {probe.Results{n1, helloFrom("n2", "n1", false), self}, true},
		"the other of two":      {probe.Results{helloFrom("n2", "n2", false), self}, true},
		"one is silent":         {probe.Results{n1, silent("n2"), self}, false},
		"one lost its disk":     {probe.Results{n1, lost, self}, true},
		"one contradicts":       {probe.Results{n1, helloFrom("n2", "n1", true), self}, false},
		"one knows no leader":   {probe.Results{n1, helloFrom("n2", "", false), self}, false},
		"one does not vote":     {probe.Results{n1, silent("n2"), nonvoter, self}, false},
		"its log has no others": {nil, false},
	} {
		if got := majorityConfirms("n3", c.all); got != c.confirmed {
			t.Errorf("%s: %v", what, got)
		}
	}
}
