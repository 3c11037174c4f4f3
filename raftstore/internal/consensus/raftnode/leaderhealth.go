package raftnode

import (
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// leaderHealth tracks whether the leader is gone, and this node's recent campaigns and votes. It keeps candidates
// from competing with each other.
type leaderHealth struct {
	mu          sync.Mutex
	leader      serverid.ID // leader is the latest leader that this node has known. It may be this node.
	gone        serverid.ID // gone is the leader that is gone (see rule 1 in election.go), or "".
	endedTerm   uint64      // endedTerm is the newest term whose leader is known to have stepped down.
	lastContact time.Time   // lastContact is when a leader's request last arrived.
	// lost wakes RunElections when this node may need an election although Raft reports no change. It is buffered.
	lost chan struct{}
	// skip wakes the goroutine that is waiting to start an election, so that it starts at once. Normally each voter
	// waits for a different time, to avoid a split vote. The channel is buffered, so that an early signal is not lost.
	skip        chan struct{}
	campaigning bool      // campaigning is set while this node is requesting pre-votes.
	campaigned  time.Time // campaigned is when this node last requested votes.
	// granted is when this node last granted a pre-vote, or may have granted a vote, to another node.
	granted time.Time
	choice  serverid.ID // choice is the candidate that this node last voted for, or is about to vote for.
	chosen  time.Time   // chosen is when choice was set.
	// choiceTerm is the term for which mayVote last set choice. The first candidate of a term gets the vote.
	choiceTerm uint64
}

// signal wakes the receiver of the buffered channel c, without blocking.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// noteLeader records that id has won an election, and discards a signal of skipWait that the election has left over.
func (h *leaderHealth) noteLeader(id serverid.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leader = id
	select {
	case <-h.skip:
	default:
	}
}

// lastLeader returns the latest leader that this node has known since it started, or "".
func (h *leaderHealth) lastLeader() serverid.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leader
}

// markGone records that the leader id has died or fallen silent.
func (h *leaderHealth) markGone(id serverid.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gone = id
	signal(h.lost)
}

// markSteppedDown records that the leader id is gone for the rest of term. It reports whether that is news.
func (h *leaderHealth) markSteppedDown(id serverid.ID, term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if term <= h.endedTerm {
		return false
	}
	h.gone, h.endedTerm = id, term
	signal(h.lost)
	return true
}

// markAlive records a request from id as the leader of term. That leader is no longer gone, unless it has stepped down
// since it sent the request.
func (h *leaderHealth) markAlive(id serverid.ID, term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastContact = time.Now()
	if h.gone == id && term > h.endedTerm {
		h.gone = ""
	}
}

// silence returns the time since a leader's last request.
func (h *leaderHealth) silence() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.lastContact)
}

// LastContact returns when a leader's request last arrived, or when a quorum last acknowledged this node as the leader
// of the current term, whichever is later. It returns the zero time if neither has happened.
func (n *Node) LastContact() time.Time {
	led := n.QuorumInTermAt(n.Term())
	n.health.mu.Lock()
	defer n.health.mu.Unlock()
	if led.After(n.health.lastContact) {
		return led
	}
	return n.health.lastContact
}

// isGone reports whether the leader id has died, fallen silent or stepped down.
func (h *leaderHealth) isGone(id serverid.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return id != "" && h.gone == id
}

// skipWait makes this node request pre-votes immediately, without the delay that staggers the voters' elections. It is
// called when another voter runs for election with an older log, and so cannot win.
func (h *leaderHealth) skipWait() { signal(h.skip) }

// beginCampaign records that this node starts requesting pre-votes. It returns false if this node granted a pre-vote to
// another node within window, because two concurrent candidates would split the vote.
func (h *leaderHealth) beginCampaign(now time.Time, window time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.granted) < window {
		return false
	}
	h.campaigning = true
	return true
}

// endCampaign records that this node has finished requesting pre-votes. It returns false if this node has granted a
// pre-vote to a rival since began.
func (h *leaderHealth) endCampaign(began time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.campaigning = false
	return h.granted.Before(began)
}

// mayVote records that this node may be about to vote for the candidate id. Raft grants the vote only after it has
// persisted the term and the vote, which takes time.
func (h *leaderHealth) mayVote(id serverid.ID, term uint64, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.granted = now
	if h.gone == id { // The former leader is back.
		h.gone = ""
	}
	if h.choice == "" || term > h.choiceTerm {
		h.choice, h.chosen = id, now
		h.choiceTerm = term
	}
}

// voted records whether Raft granted its vote to the candidate id, for which mayVote was called earlier.
func (h *leaderHealth) voted(id serverid.ID, granted bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if granted {
		h.choice, h.chosen = id, now
	} else if h.choice == id {
		h.choice = ""
	}
}

// isChoice reports whether id is the candidate that this node last voted for, or is about to vote for.
func (h *leaderHealth) isChoice(id serverid.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.choice == id
}

// expectedLeader returns the candidate that this node is voting for or has voted for within window, or "" if there is
// none.
func (h *leaderHealth) expectedLeader(now time.Time, window time.Duration) serverid.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.chosen) >= window {
		return ""
	}
	return h.choice
}

// yieldedSince reports whether this node has granted a pre-vote, or may have granted a vote, to another node since the
// given time.
func (h *leaderHealth) yieldedSince(since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.granted.Before(since)
}

// noteCampaign records that this node is requesting votes, or that Raft itself is requesting pre-votes.
func (h *leaderHealth) noteCampaign(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.campaigned = now
}

// grantPreVote reports whether this node may grant a pre-vote to another node, and records the grant.
//
// It refuses only if this node has priority over the requester, and is running for election itself. An election counts
// as running for the duration window after the vote requests were sent, because voters need time to store their votes.
func (h *leaderHealth) grantPreVote(hasPriority bool, window time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	isRunning := h.campaigning || time.Since(h.campaigned) < window
	if hasPriority && isRunning {
		return false
	}
	h.granted = time.Now()
	return true
}
