package raftnode

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Of two nodes that ask each other for pre-votes, one gives way: it grants one, and does not count what it gets.
func TestRivalsGiveWay(t *testing.T) {
	const patience = time.Hour
	var first, second leaderHealth
	began := time.Now()
	first.stands(began)
	second.stands(began)
	if first.grantPreVote(true, patience) || first.gaveWay(began) {
		t.Error("the first gives way")
	}
	if !second.grantPreVote(false, patience) || !second.gaveWay(began) {
		t.Error("the second does not give way")
	}
	if second.gaveWay(time.Now().Add(time.Second)) {
		t.Error("the second gives way for ever")
	}
}

// A node waits for the one that it votes for as long as for a leader.
func TestExpectedLeader(t *testing.T) {
	const patience = time.Second
	var h leaderHealth
	now := time.Now()
	expects := func(after time.Duration, want serverid.ID) {
		t.Helper()
		if got := h.expects(now.Add(after), patience); got != want {
			t.Errorf("after %v it expects %q, not %q", after, got, want)
		}
	}
	h.mayVote("n2/1", now, patience)
	h.mayVote("n3/1", now, patience) // a rival, which comes too late
	expects(0, "n2/1")
	h.voted("n3/1", false, now)
	expects(0, "n2/1")
	h.voted("n2/1", true, now.Add(patience/2))
	expects(patience, "n2/1")
	expects(3*patience/2, "")
	h.voted("n2/1", false, now)
	expects(patience, "")
	h.mayVote("n3/1", now, patience)
	expects(0, "n3/1")
}
