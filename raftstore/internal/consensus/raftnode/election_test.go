package raftnode

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Of two nodes that ask each other for pre-votes, one gives way: it grants one, and does not count what it gets.
func TestOneRivalYields(t *testing.T) {
	const window = time.Hour
	var first, second leaderHealth
	began := time.Now()
	first.noteCampaign(began)
	second.noteCampaign(began)
	if first.grantPreVote(true, window) || first.yieldedSince(began) {
		t.Error("the first gives way")
	}
	if !second.grantPreVote(false, window) || !second.yieldedSince(began) {
		t.Error("the second does not give way")
	}
	if second.yieldedSince(time.Now().Add(time.Second)) {
		t.Error("the second gives way for ever")
	}
}

// A node waits for the one that it votes for as long as for a leader.
func TestExpectedLeader(t *testing.T) {
	const window = time.Second
	var h leaderHealth
	now := time.Now()
	expects := func(after time.Duration, want serverid.ID) {
		t.Helper()
		if got := h.expectedLeader(now.Add(after), window); got != want {
			t.Errorf("after %v it expects %q, not %q", after, got, want)
		}
	}
	h.mayVote("n2/1", now, window)
	h.mayVote("n3/1", now, window) // a rival, which comes too late
	expects(0, "n2/1")
	h.voted("n3/1", false, now)
	expects(0, "n2/1")
	h.voted("n2/1", true, now.Add(window/2))
	expects(window, "n2/1")
	expects(3*window/2, "")
	h.voted("n2/1", false, now)
	expects(window, "")
	h.mayVote("n3/1", now, window)
	expects(0, "n3/1")
}
