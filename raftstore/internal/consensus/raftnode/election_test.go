package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// TestOneRivalYields checks that exactly one of two nodes yields when they request pre-votes from each other. The node
// with the lower priority grants the pre-vote and abandons its own campaign.
func TestOneRivalYields(t *testing.T) {
	const window = time.Hour
	var first, second leaderHealth
	began := time.Now()
	first.noteCampaign(began)
	second.noteCampaign(began)
	if first.grantPreVote(true, window) || first.yieldedSince(began) {
		t.Error("the node with priority yielded")
	}
	if !second.grantPreVote(false, window) || !second.yieldedSince(began) {
		t.Error("the node without priority did not yield")
	}
	if second.yieldedSince(time.Now().Add(time.Second)) {
		t.Error("the node without priority still yields in a later campaign")
	}
}

// TestExpectedLeader checks that a node expects the candidate that it voted for to become the leader, but only for a
// limited time.
func TestExpectedLeader(t *testing.T) {
	const window = time.Second
	var h leaderHealth
	now := time.Now()
	expects := func(after time.Duration, want serverid.ID) {
		t.Helper()
		if got := h.expectedLeader(now.Add(after), window); got != want {
			t.Errorf("after %v: got expected leader %q, want %q", after, got, want)
		}
	}
	h.mayVote("n2/1", 2, now)
	h.mayVote("n3/1", 2, now) // A rival candidate's later request must not replace n2 as the expected leader.
	expects(0, "n2/1")
	h.voted("n3/1", false, now)
	expects(0, "n2/1")
	h.voted("n2/1", true, now.Add(window/2))
	expects(window, "n2/1")
	expects(3*window/2, "")
	h.voted("n2/1", false, now)
	expects(window, "")
	h.mayVote("n3/1", 2, now)
	expects(0, "n3/1")
	h.mayVote("n2/1", 3, now) // A newer term has a new vote.
	expects(0, "n2/1")
}

// TestSuspendedVoterReadsWaitingRequests checks that a voter that wakes up after a long suspension allows itself time
// to read its leader's requests, before it counts that leader as silent.
func TestSuspendedVoterReadsWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{ctx: t.Context(), opts: Options{Heartbeat: 500 * time.Millisecond}}
		n.health.markAlive("n1/1", 2)
		synctest.Sleep(time.Minute)
		time.AfterFunc(80*time.Millisecond, func() { n.health.markAlive("n1/1", 2) })
		if n.staysSilent() {
			t.Error("the leader counts as silent, although its request was waiting")
		}
		synctest.Sleep(time.Minute)
		if !n.staysSilent() {
			t.Error("the leader does not count as silent after a minute without requests")
		}
	})
}

// TestDelayedRequestRevivesNoLeader checks that a leader that has stepped down is gone until it leads in a newer term.
func TestDelayedRequestRevivesNoLeader(t *testing.T) {
	const leader = "n1/1"
	var h leaderHealth
	h.markSteppedDown(leader, 2)
	if h.markSteppedDown(leader, 2) {
		t.Error("the followers get a second head start in one term")
	}
	h.markAlive(leader, 2)
	if !h.isGone(leader) {
		t.Error("a delayed request has revived the leader")
	}
	h.markAlive(leader, 3)
	if h.isGone(leader) {
		t.Error("the leader is still gone after it has won again")
	}
}
