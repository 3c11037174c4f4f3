package memberhealth

import (
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Distance from a quorum
//
// Every node times its polls of the other members, and reports its round trip to a quorum. A leader yields to a voter
// whose round trip is much shorter. But a busy node also has a long round trip, and the leader is the busiest node, so
// each leader in turn could seem far away. Two rules keep leadership from circling:
//
//  1. A voter counts as nearer than the leader only if it was much nearer in each of nearerPolls consecutive polls.
//  2. A former leader keeps reporting the round trip for which it yielded, until a leader has done much better in
//     nearerPolls consecutive polls. If every node is slow while it leads, no node therefore takes over twice.

const (
	// nearerPolls is the number of consecutive polls that must agree before two round trips count as different.
	nearerPolls = 8
	// filterPolls is the number of polls whose minimum is a node's round trip. A busy CPU only ever adds time.
	filterPolls = 3
	// roundTripNoise is the part of a round trip that a busy CPU may explain.
	roundTripNoise = 10 * time.Millisecond
	// yieldMemory is the longest time for which a former leader reports the round trip for which it yielded.
	yieldMemory = time.Hour
	// noQuorum is the round trip of a node that gets no responses from a quorum.
	noQuorum = time.Minute
)

// A distance holds a node's measurements of the network.
type distance struct {
	polled map[serverid.ID]time.Duration // polled holds the round trips to the members since the last EndPoll.
	recent []time.Duration               // recent holds the round trips to a quorum of the last filterPolls polls.
	// nearer counts, on the leader, the consecutive polls in which each member was much nearer to a quorum.
	nearer map[serverid.ID]int

	yieldedFor time.Duration // yieldedFor is the round trip for which this node has given up leadership, or 0.
	yieldedAt  time.Time
	outdone    int // outdone counts the consecutive polls in which the leader did much better than yieldedFor.
}

// muchNearer reports whether the round trip a is known and much shorter than b. For example, 2 ms is
// much shorter than anything above 14 ms: twice as long, plus roundTripNoise.
func muchNearer(a, b time.Duration) bool { return a > 0 && minSpeedup*a+roundTripNoise < b }

// RecordRoundTrip records how long the member id took to respond to a poll.
func (m *Members) RecordRoundTrip(id serverid.ID, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polled[id] = took
}

// EndPoll computes this node's round trip to a quorum from the responses since the previous call, and compares it with
// the other members' reports. self is this node's server ID, and leader is the leader's, or "".
func (m *Members) EndPoll(self, leader serverid.ID, members []raftnode.Member, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polled[self] = 0
	m.recent = append(m.recent, quorumRoundTrip(m.polled, members))
	m.recent = m.recent[max(0, len(m.recent)-filterPolls):]
	measured := slices.Min(m.recent)
	clear(m.polled)
	if leader == self {
		m.own.RoundTrip = measured
		m.compareWithFollowers(members, now)
		return
	}
	m.nearer = nil
	if muchNearer(m.reports[leader].RoundTrip, m.yieldedFor) {
		m.outdone++
	} else {
		m.outdone = 0
	}
	if m.outdone >= nearerPolls || now.Sub(m.yieldedAt) > yieldMemory || mutant.ForgetYields {
		m.yieldedFor = 0
	}
	m.own.RoundTrip = max(measured, m.yieldedFor)
}

// compareWithFollowers counts for how long each member has been much nearer to a quorum than this leader. The caller
// must hold m.mu.
func (m *Members) compareWithFollowers(members []raftnode.Member, now time.Time) {
	before := m.nearer
	m.nearer, m.yieldedFor = make(map[serverid.ID]int), 0
	for _, member := range members {
		if rep := m.reports[member.ID]; rep.isRecent(now) && muchNearer(rep.RoundTrip, m.own.RoundTrip) {
			m.nearer[member.ID] = before[member.ID] + 1
		}
		if m.nearer[member.ID] >= nearerPolls {
			m.yieldedFor = m.own.RoundTrip
			m.yieldedAt = now
			m.outdone = 0
		}
	}
}

// quorumRoundTrip returns the time by which a majority of the voters had responded. The result is never 0.
func quorumRoundTrip(polled map[serverid.ID]time.Duration, members []raftnode.Member) time.Duration {
	var times []time.Duration
	for _, member := range members {
		if took, ok := polled[member.ID]; ok && member.Voter {
			times = append(times, took)
		}
	}
	voters, _ := raftnode.Count(members)
	if len(times) <= voters/2 {
		return noQuorum
	}
	slices.Sort(times)
	return max(times[voters/2], time.Microsecond)
}
