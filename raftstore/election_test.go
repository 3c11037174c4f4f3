package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
)

// requestVote asks the follower for a pre-vote, and then for a vote, in the next term. name is the candidate, and last
// is the candidate's last log index. The results report whether the pre-vote and the vote were granted.
func (f *follower) requestVote(name string, last uint64) (before, vote bool) {
	f.t.Helper()
	t := f.sender(name)
	header := headerOf(t, name)
	var pre raft.RequestPreVoteResponse
	err := t.RequestPreVote(serverID("n3"), f.address(), &raft.RequestPreVoteRequest{
		RPCHeader: header, Term: historyTerm + 1, LastLogIndex: last, LastLogTerm: historyTerm}, &pre)
	testutil.OK(f.t, err)
	var resp raft.RequestVoteResponse
	err = t.RequestVote(serverID("n3"), f.address(), &raft.RequestVoteRequest{
		RPCHeader: header, Term: historyTerm + 1, LastLogIndex: last, LastLogTerm: historyTerm}, &resp)
	testutil.OK(f.t, err)
	return pre.Granted, resp.Granted
}

// TestVoteDespiteStaleConfiguration checks that an outdated Raft configuration does not stop a node from voting for a
// candidate with a longer log. The configuration may list the candidate as a nonvoter, omit the candidate, or list the
// node itself as a nonvoter. The vote matters if these two nodes are the only survivors of three.
func TestVoteDespiteStaleConfiguration(t *testing.T) {
	t.Parallel()
	both := configuration("n1", "n3")
	lagging := raft.Configuration{Servers: []raft.Server{{ID: serverID("n1"), Address: "n1"},
		{ID: serverID("n2"), Address: "n2"},
		{ID: serverID("n3"), Address: "n3", Suffrage: raft.Nonvoter}}}
	nonvoter := raft.Configuration{Servers: append(both.Servers, raft.Server{ID: serverID("n2"), Address: "n2",
		Suffrage: raft.Nonvoter})}
	for name, c := range map[string]struct {
		known     raft.Configuration // the configuration in the log of the voting node, n3
		candidate string
		last      uint64
		want      bool
	}{
		"a voter":                   {both, "n1", 3, true},
		"a nonvoter":                {nonvoter, "n2", 4, true},
		"one that is not known":     {both, "n2", 5, true},
		"asked one does not vote":   {lagging, "n2", 4, true},
		"a shorter log":             {both, "n1", 2, false},
		"a nonvoter, shorter log":   {nonvoter, "n2", 2, false},
		"not known, with as little": {both, "n2", 2, false},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			h := &history{stamp: 1000}
			h.append(raft.LogConfiguration, raft.EncodeConfiguration(c.known))
			h.command(addOp(1, 1, "one"))
			h.command(addOp(1, 2, "two"))
			f := newFollower(t, h, LogBolt)
			f.append(1, h.last())
			f.restart() // after a restart the follower has no leader, so it may grant votes
			before, vote := f.requestVote(c.candidate, c.last)
			if before != c.want || vote != c.want {
				t.Errorf("got pre-vote %v and vote %v, want %v for both", before, vote, c.want)
			}
		})
	}
}

// TestNoVoteWhileThereIsALeader checks that a follower with a live leader ignores a vote request from a removed node.
// It must neither grant the vote nor advance its term, however long the removed node's log is.
func TestNoVoteWhileThereIsALeader(t *testing.T) {
	testutil.Bubble(t, testNoVoteWhileThereIsALeader)
}

func testNoVoteWhileThereIsALeader(t *testing.T) {
	h := &history{stamp: 1000}
	h.members("n1", "n3")
	h.command(addOp(1, 1, "one"))
	f := newFollower(t, h, LogBolt)
	f.append(1, h.last())
	f.leader = f.sender("n2")
	header := headerOf(f.leader, "n2")
	var resp raft.RequestVoteResponse
	err := f.leader.RequestVote(serverID("n3"), f.address(), &raft.RequestVoteRequest{RPCHeader: header,
		Term: historyTerm + 1, LastLogIndex: h.last() + 1, LastLogTerm: historyTerm, LeadershipTransfer: true}, &resp)
	if err != nil || resp.Granted {
		t.Errorf("vote with LeadershipTransfer set: got %v, %v; want false, nil", resp.Granted, err)
	}
	if before, vote := f.requestVote("n2", h.last()+1); before || vote {
		t.Errorf("got pre-vote %v and vote %v, want false for both", before, vote)
	}
	if term := f.Raft.Term(); term != historyTerm {
		t.Errorf("the term is %d, want %d", term, historyTerm)
	}
}

// TestVotesAreKeptByID checks that a vote is stored under the candidate's server ID, not its address. In the same term,
// the candidate may get the vote again, but another server at the same address may not.
func TestVotesAreKeptByID(t *testing.T) {
	t.Parallel()
	for _, kind := range []LogKind{LogBolt, LogWAL} {
		testutil.RunBubble(t, kind.String(), func(t *testing.T) {
			h := &history{stamp: 1000}
			h.members("n1", "n2", "n3")
			h.command(addOp(1, 1, "one"))
			f := newFollower(t, h, kind)
			f.append(1, h.last())
			f.restart() // after a restart the follower has no leader, so it may grant votes
			if _, vote := f.requestVote("n1", h.last()); !vote {
				t.Fatal("n1 gets no vote")
			}
			if _, vote := f.requestVote("n2", h.last()+5); vote {
				t.Error("the node voted for both n1 and n2 in one term")
			}
			f.restart()
			if _, vote := f.requestVote("n2", h.last()+5); vote {
				t.Error("the node voted for n2 after a restart")
			}
			if got, err := f.Log.Get([]byte("LastVoteCand")); err != nil || string(got) != string(serverID("n1")) {
				t.Errorf("stored vote: got %q, %v; want the ID of n1", got, err)
			}
			if _, vote := f.requestVote("n1", h.last()); !vote {
				t.Error("the node did not repeat its vote for n1")
			}
		})
	}
}

// TestNoVoteInAnotherName checks that a node refuses a vote request whose address field names a member other than the
// sender. Raft remembers its vote by that field. A sender could otherwise pose as the candidate that already has the
// vote, and get a second vote in the same term.
func TestNoVoteInAnotherName(t *testing.T) { testutil.Bubble(t, testNoVoteInAnotherName) }

func testNoVoteInAnotherName(t *testing.T) {
	h := &history{stamp: 1000}
	h.members("n1", "n2", "n3")
	f := newFollower(t, h, LogBolt)
	f.append(1, h.last())
	f.restart() // after a restart the follower has no leader, so it may grant votes
	header := headerOf(f.leader, "n1")
	header.Addr = []byte(serverID("n2"))
	var resp raft.RequestVoteResponse
	err := f.leader.RequestVote(serverID("n3"), f.address(), &raft.RequestVoteRequest{RPCHeader: header,
		Term: historyTerm + 1, LastLogIndex: h.last(), LastLogTerm: historyTerm}, &resp)
	if err == nil || resp.Granted {
		t.Errorf("vote request from n1 with the address of n2: got %v, granted %v", err, resp.Granted)
	}
	if _, vote := f.requestVote("n1", h.last()); !vote {
		t.Error("n1 gets no vote in its own name")
	}
}

// TestTimeoutNowOnlyFromLeader checks that a follower accepts a leadership transfer (TimeoutNow) only from its leader.
func TestTimeoutNowOnlyFromLeader(t *testing.T) { testutil.Bubble(t, testTimeoutNowOnlyFromLeader) }

func testTimeoutNowOnlyFromLeader(t *testing.T) {
	h := &history{stamp: 1000}
	h.members("n1", "n2", "n3")
	f := newFollower(t, h, LogBolt)
	f.append(1, h.last())
	other := f.sender("n2")
	header := headerOf(other, "n2")
	err := other.TimeoutNow(serverID("n3"), f.address(), &raft.TimeoutNowRequest{RPCHeader: header},
		new(raft.TimeoutNowResponse))
	if err == nil || f.Raft.Role() != raftnode.Follower {
		t.Errorf("TimeoutNow from a follower: got %v, role %v", err, f.Raft.Role())
	}
	err = f.leader.TimeoutNow(serverID("n3"), f.address(), &raft.TimeoutNowRequest{RPCHeader: f.header()},
		new(raft.TimeoutNowResponse))
	if err != nil || f.Raft.Role() == raftnode.Follower {
		t.Errorf("TimeoutNow from the leader: got %v, role %v", err, f.Raft.Role())
	}
	f.leader.Close() // Close the fake leader's transport. Otherwise the follower's vote request to it would hang.
	other.Close()
}
