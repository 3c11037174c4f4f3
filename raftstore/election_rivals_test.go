package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A node that has voted for a candidate waits for it to lead: it promises nobody else its vote, who would depose that
// leader at once.
func TestVoterWaitsForItsCandidate(t *testing.T) {
	testutil.Bubble(t, testVoterWaitsForItsCandidate)
}

func testVoterWaitsForItsCandidate(t *testing.T) {
	h := &history{stamp: 1000}
	h.members("n1", "n2", "n3")
	h.command(addOp(1, 1, "one"))
	f := newFollower(t, h, LogBolt)
	f.append(1, h.last())
	f.restart() // it knows of no leader then
	other := f.sender("n2")
	promised := func() bool {
		var resp raft.RequestPreVoteResponse
		testutil.OK(t, other.RequestPreVote(serverID("n3"), f.address(), &raft.RequestPreVoteRequest{
			RPCHeader: headerOf(other, "n2"), Term: historyTerm + 2, LastLogIndex: h.last() + 1,
			LastLogTerm: historyTerm}, &resp))
		return resp.Granted
	}
	if !promised() {
		t.Fatal("n2 is refused a vote that nobody else has asked for")
	}
	if _, vote := f.requestVote("n1", h.last()); !vote {
		t.Fatal("n1 gets no vote")
	}
	if promised() {
		t.Error("n2 is promised the next vote while n1 is about to lead")
	}
}
