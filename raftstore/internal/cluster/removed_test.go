package cluster

import (
	"io"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// says is the answer of a node that names a leader, to a node that is a member or not.
func says(id, leader serverid.ID, member bool) probe.Answer {
	h := &probe.Hello{ID: id, Leader: peernet.Peer{ID: leader}}
	if member {
		h.Self = string(id)
	}
	return probe.Answer{Member: raftnode.Member{ID: id, Voter: true}, Hello: h}
}

// Members that are in their places outvote one that says to lead. Nodes that were removed themselves have no say.
func TestAgreeOnLeader(t *testing.T) {
	for what, c := range map[string]struct {
		heard  probe.Answers
		agrees bool
	}{
		"nobody answers":              {probe.Answers{{Err: io.EOF}}, false},
		"there is no leader":          {probe.Answers{says("n1", "", true), says("n2", "", true)}, false},
		"this node was removed":       {probe.Answers{says("n1", "n1", false), says("n2", "n1", false)}, true},
		"one is mad":                  {probe.Answers{says("n1", "n1", false), says("n2", "", true)}, false},
		"one is mad, another leads":   {probe.Answers{says("n1", "n1", false), says("n2", "n2", true)}, false},
		"another was removed as well": {probe.Answers{says("n1", "n1", false), says("n2", "", false)}, true},
		"another was away as well": {probe.Answers{says("n1", "n1", false), says("n4", "n1", false),
			says("n2", "", true)}, true},
	} {
		if got := agreeOnLeader(c.heard); got != c.agrees {
			t.Errorf("%s: %v", what, got)
		}
	}
}

// One voter's word that this node was removed is not enough where there are more, and neither is that of nodes that do
// not vote, or have no part in the cluster.
func TestMostConfirmRemoval(t *testing.T) {
	self := says("n3", "n1", false)
	silent := func(id serverid.ID) probe.Answer {
		return probe.Answer{Member: raftnode.Member{ID: id, Voter: true}, Err: io.EOF}
	}
	lost, nonvoter := silent("n2"), says("n4", "n1", false)
	lost.Instead, nonvoter.Voter = says("n2/00000002", "n1", false).Hello, false
	n1 := says("n1", "n1", false)
	for what, c := range map[string]struct {
		all       probe.Answers
		confirmed bool
	}{
		"both others":           {probe.Answers{n1, says("n2", "n1", false), self}, true},
		"the other of two":      {probe.Answers{says("n2", "n2", false), self}, true},
		"one is silent":         {probe.Answers{n1, silent("n2"), self}, false},
		"one lost its disk":     {probe.Answers{n1, lost, self}, true},
		"one contradicts":       {probe.Answers{n1, says("n2", "n1", true), self}, false},
		"one knows no leader":   {probe.Answers{n1, says("n2", "", false), self}, false},
		"one does not vote":     {probe.Answers{n1, silent("n2"), nonvoter, self}, false},
		"its log has no others": {nil, false},
	} {
		if got := mostConfirm("n3", c.all); got != c.confirmed {
			t.Errorf("%s: %v", what, got)
		}
	}
}
