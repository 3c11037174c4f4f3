package raftnode

import (
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A candidacy tracks the newest election in which this node has voted for itself, for rule 8 in election.go.
type candidacy struct {
	mu       sync.Mutex
	term     uint64
	asked    time.Time     // asked is when this node last requested a vote, or was about to.
	refusers []serverid.ID // refusers holds the voters that have refused their votes or could not be reached.
}

// noteRequest records that this node requests votes in term.
func (c *candidacy) noteRequest(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term > c.term {
		c.term, c.refusers = term, nil
	}
	c.asked = time.Now()
}

// noteRefusal records that this node will not get the vote of id in term.
func (c *candidacy) noteRefusal(term uint64, id serverid.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term == c.term {
		c.refusers = append(c.refusers, id)
	}
}

// defendsCandidacy reports whether this node refuses a pre-vote for term because of its own election. That ends after
// an election timeout, because a rival with a longer log may have to pass through this node's term.
func (n *Node) defendsCandidacy(term uint64) bool {
	members := n.Members()
	c := &n.candidacy
	c.mu.Lock()
	defer c.mu.Unlock()
	isUndecided := c.term > n.leaderTerm.Load() && c.term >= n.Term()
	if !isUndecided || time.Since(c.asked) >= n.ElectionTimeout() {
		return false
	}
	var possibleVotes []serverid.ID
	for _, m := range members {
		if !slices.Contains(c.refusers, m.ID) && !n.health.isGone(m.ID) {
			possibleVotes = append(possibleVotes, m.ID)
		}
	}
	return term == c.term || Majority(members, possibleVotes...)
}
