package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestVoterWaitsForItsCandidate checks that a node that has just voted for a candidate refuses pre-votes to other
// candidates, which would otherwise depose the new leader immediately.
func TestVoterWaitsForItsCandidate(t *testing.T) {
	testutil.Bubble(t, testVoterWaitsForItsCandidate)
}

func testVoterWaitsForItsCandidate(t *testing.T) {
	h := &history{stamp: 1000}
	h.members("n1", "n2", "n3")
	h.command(addOp(1, 1, "one"))
	f := newFollower(t, h, LogBolt)
	f.append(1, h.last())
	f.restart() // after a restart the follower has no leader, so it may grant votes
	other := f.sender("n2")
	promised := func() bool {
		var resp raft.RequestPreVoteResponse
		testutil.OK(t, other.RequestPreVote(serverID("n3"), f.address(), &raft.RequestPreVoteRequest{
			RPCHeader: headerOf(other, "n2"), Term: historyTerm + 2, LastLogIndex: h.last() + 1,
			LastLogTerm: historyTerm}, &resp))
		return resp.Granted
	}
	if !promised() {
		t.Fatal("n2 was refused a pre-vote although there is no other candidate")
	}
	if _, vote := f.requestVote("n1", h.last()); !vote {
		t.Fatal("n1 gets no vote")
	}
	if promised() {
		t.Error("n2 was granted a pre-vote just after the vote for n1")
	}
}
