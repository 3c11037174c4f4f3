package memberhealth

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

const (
	// fullGracePeriod is how long the leader's disk must be nearly full before it transfers leadership. The other
	// nodes' disks may be about to fill up too.
	fullGracePeriod = 2 * time.Second
	// fullCooldown is how long a node is ineligible as the next leader after it last reported a nearly full disk.
	fullCooldown = time.Minute
	// diskYieldPause is how long a node that has transferred leadership does not do so again because of its disk.
	diskYieldPause = time.Minute
	// minSpeedup is how many times faster a follower's disk or network must be to justify a leadership transfer.
	minSpeedup = 2
)

// Successor returns the voter that should take over leadership, and the reason. self is the leader's server ID.
// Successor returns empty values if the leader should stay.
//
// If the leader has a reason to yield to any voter, Successor picks the voter with the lowest disk latency plus round
// trip to a quorum. That voter has no reason to yield in turn, so leadership comes to rest.
func (m *Members) Successor(self serverid.ID, members []raftnode.Member, now time.Time) (to serverid.ID, why string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	eligible := m.eligibleVoters(self, members, now)
	for _, id := range eligible {
		if reason := m.reasonToYield(id, now); reason != "" {
			return eligible[0], reason
		}
	}
	return "", ""
}

// eligibleVoters returns the voters other than self that could lead, fastest first. The caller must hold m.mu.
func (m *Members) eligibleVoters(self serverid.ID, members []raftnode.Member, now time.Time) []serverid.ID {
	var eligible []serverid.ID
	for _, member := range members {
		rep := m.reports[member.ID]
		isOtherVoter := member.Voter && member.ID != self
		if isOtherVoter && rep.isRecent(now) && rep.mayLead(now) {
			eligible = append(eligible, member.ID)
		}
	}
	slices.SortStableFunc(eligible, func(a, b serverid.ID) int {
		return cmp.Compare(m.latency(m.reports[a].State), m.latency(m.reports[b].State))
	})
	return eligible
}

// reasonToYield returns why the voter id would be a better leader than this node, or "" if it would not. The caller
// must hold m.mu.
func (m *Members) reasonToYield(id serverid.ID, now time.Time) string {
	other := m.reports[id].State
	commitsFaster := m.latency(other) < m.latency(m.own)
	hasMuchFasterDisk := minSpeedup*other.Write <= m.own.Write
	ownDiskIsDegraded := !m.degradedSince.IsZero() && now.Sub(m.degradedSince) >= degradedGracePeriod
	switch {
	case m.own.Damaged:
		return "this node's files are damaged"
	case commitsFaster && m.nearer[id] >= nearerPolls:
		return "this node is far from the others: " + m.roundTripText(id)
	case now.Sub(m.transferred) < diskYieldPause:
		return ""
	case m.own.Low && now.Sub(m.fullSince) >= fullGracePeriod:
		return m.lowText()
	case ownDiskIsDegraded && hasMuchFasterDisk && commitsFaster:
		return m.slowText()
	}
	return ""
}

// FarWarning compares the round trip of this node, self, with that of a much nearer voter to which it would yield as
// the leader. It returns "" if there is no such voter.
func (m *Members) FarWarning(self serverid.ID, members []raftnode.Member, now time.Time) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	isMeasured := len(m.recent) == filterPolls && m.own.RoundTrip != noQuorum
	if !isMeasured {
		return ""
	}
	for _, id := range m.eligibleVoters(self, members, now) {
		other := m.reports[id].State
		if muchNearer(other.RoundTrip, m.own.RoundTrip) && m.latency(other) < m.latency(m.own) {
			return m.roundTripText(id)
		}
	}
	return ""
}

// roundTripText compares this node's round trip to a quorum with that of the member id. The caller must hold m.mu.
func (m *Members) roundTripText(id serverid.ID) string {
	return fmt.Sprintf("a round trip to a quorum takes %v, and %v from %s",
		m.own.RoundTrip.Round(time.Millisecond), m.reports[id].RoundTrip.Round(time.Millisecond/10), id.Name())
}

// RecordTransfer records that this node has transferred leadership to the result of Successor.
func (m *Members) RecordTransfer(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.transferred = now
}

// mayLead reports whether the member is free of the faults for which it would give up leadership to any other voter.
func (r report) mayLead(now time.Time) bool {
	return !r.Damaged && !r.WrongKey && now.Sub(r.wasFull) >= fullCooldown
}

// latency estimates how long a commit takes if the node with the state s leads. A node that reports no round trip is
// assumed to be as far from a quorum as this node. The caller must hold m.mu.
func (m *Members) latency(s State) time.Duration {
	return s.Write + cmp.Or(s.RoundTrip, m.own.RoundTrip)
}

// Compare returns a negative number if the member a would be a clearly better leader than b, a positive number if b
// would, and otherwise 0.
func (m *Members) Compare(a, b serverid.ID, now time.Time) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	beats := func(x, y report) bool {
		if x.mayLead(now) != y.mayLead(now) {
			return x.mayLead(now)
		}
		return m.latency(x.State)+roundTripNoise < m.latency(y.State)
	}
	switch {
	case beats(m.reports[a], m.reports[b]):
		return -1
	case beats(m.reports[b], m.reports[a]):
		return 1
	}
	return 0
}

// Damaged reports whether the member id has recently reported damage in its files.
func (m *Members) Damaged(id serverid.ID, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reports[id].isRecent(now) && m.reports[id].Damaged
}

// TooSlow reports whether the member id has a disk that is too slow for a leader. That is the case if its Raft log
// writes take longer than limit, and also more than twice as long as this node's writes. As the leader, such a member
// would soon transfer leadership back.
func (m *Members) TooSlow(id serverid.ID, limit time.Duration, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	rep := m.reports[id]
	return rep.isRecent(now) && rep.Write > limit && rep.Write > minSpeedup*m.own.Write
}
