package raftnode

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Elections on slow disks
//
// An election takes up to four disk writes in a row: the candidate stores its term and its vote, and then a voter does
// the same. If that outlasts the election timeout, no election ever succeeds. So the timeout adapts:
//
//  1. It follows the write latency that the voters report, within a limit. The round trip of a vote request is not
//     used, because a partition delays that too.
//  2. It is longer only from a request for real votes until that term, or a later term, has a leader. The time in which
//     a node notices the loss of its leader, and starts the first election, never changes.
//  3. A node that grants a pre-vote gives the candidate time for its writes before it campaigns itself. It does so only
//     once per term, so that a candidate that cannot win does not keep the others from trying.
//
// With 600 ms per write, the timeout is 3.6 s instead of the default 0.5 s. It is never shorter than a heartbeat
// timeout.

const (
	// electionWrites is the election timeout, in disk writes. An election needs four, and the rest is a margin.
	electionWrites = 6
	// maxElectionHeartbeats is the longest election timeout, in heartbeat timeouts.
	maxElectionHeartbeats = 10
)

// An electionPace holds the state for the rules above.
type electionPace struct {
	mu       sync.Mutex
	voteTerm uint64 // voteTerm is the newest term in which this node has requested votes or was asked for its vote.
	// preVoteTerm is the newest term for which this node has granted a pre-vote. After the first such grant, the node
	// does not campaign before holdBackUntil.
	preVoteTerm   uint64
	holdBackUntil time.Time
	// warning is the latest log message about slow disks, and warnedTerm is the election that it was about.
	warning    string
	warnedTerm uint64
}

// ElectionTimeout returns the minimum time for which this node, as a candidate, waits for votes.
func (n *Node) ElectionTimeout() time.Duration { return n.raft.ReloadableConfig().ElectionTimeout }

// noteElection records that this node takes part in the election of term.
func (n *Node) noteElection(term uint64) {
	n.pace.mu.Lock()
	n.pace.voteTerm = max(n.pace.voteTerm, term)
	n.pace.mu.Unlock()
	n.updateElectionTimeout()
}

// updateElectionTimeout sets the timeout of this node's next campaign. Raft does not extend a running campaign.
func (n *Node) updateElectionTimeout() {
	if !n.started.Load() {
		return
	}
	n.pace.mu.Lock()
	defer n.pace.mu.Unlock()
	timeout := n.opts.Heartbeat
	if n.pace.voteTerm > n.leaderTerm.Load() {
		writes := n.writeTimes()
		timeout = n.electionTimeoutFor(writes)
		n.warnOfSlowDisks(writes, timeout)
	}
	if err := n.reconfigure(func(c *raft.ReloadableConfig) { c.ElectionTimeout = timeout }); err != nil {
		n.log.Error("cannot set the election timeout", "timeout", timeout, "error", err)
	}
}

// writeTimes returns the latency of a Raft log write on this node and on each other voter that seems to be running.
func (n *Node) writeTimes() map[serverid.ID]time.Duration {
	writes := map[serverid.ID]time.Duration{n.id: n.logs.WriteTime()}
	if n.opts.WriteTime == nil {
		return writes
	}
	for _, m := range n.Members() {
		if !m.Voter || m.ID == n.id || n.health.isGone(m.ID) {
			continue
		}
		if write, ok := n.opts.WriteTime(m.ID); ok {
			writes[m.ID] = write
		}
	}
	return writes
}

// electionTimeoutFor returns the election timeout for the result of writeTimes. A candidate waits only for its own disk
// and for the fastest quorum, so a slow disk whose vote is not needed has no effect.
func (n *Node) electionTimeoutFor(writes map[serverid.ID]time.Duration) time.Duration {
	voters, _ := Count(n.Members())
	fastestFirst := slices.Sorted(maps.Values(writes))
	quorum := fastestFirst[:min(voters/2+1, len(fastestFirst))]
	needed := electionWrites * max(writes[n.id], slices.Max(quorum))
	return min(max(needed, n.opts.Heartbeat), maxElectionHeartbeats*n.opts.Heartbeat)
}

// warnOfSlowDisks logs the voters' write latencies if they have lengthened the election timeout. It logs the same
// message only once per election. The caller must hold n.pace.mu.
func (n *Node) warnOfSlowDisks(writes map[serverid.ID]time.Duration, timeout time.Duration) {
	if timeout == n.opts.Heartbeat {
		return
	}
	message := "slow disks delay the election of a leader"
	if timeout == maxElectionHeartbeats*n.opts.Heartbeat {
		message = "slow disks may prevent the election of a leader: use faster disks, or raise -heartbeat on all nodes"
	}
	if message == n.pace.warning && n.pace.warnedTerm == n.pace.voteTerm {
		return
	}
	n.pace.warning, n.pace.warnedTerm = message, n.pace.voteTerm
	var disks []string
	for _, id := range slices.Sorted(maps.Keys(writes)) {
		disks = append(disks, fmt.Sprintf("%s %v", id.Name(), writes[id].Round(time.Millisecond)))
	}
	n.rateLog.Warn(message, "writes", strings.Join(disks, ", "), "timeout", timeout.Round(time.Millisecond))
}

// holdBack records that this node has granted a pre-vote for term. If disks are slow, the node then does not campaign
// for half an election timeout, in which the candidate can store its term and its vote.
func (n *Node) holdBack(term uint64) {
	timeout := n.electionTimeoutFor(n.writeTimes())
	n.pace.mu.Lock()
	defer n.pace.mu.Unlock()
	if timeout > n.opts.Heartbeat && term > n.pace.preVoteTerm {
		n.pace.preVoteTerm = term
		n.pace.holdBackUntil = time.Now().Add(timeout / 2)
	}
}

// holdsBack reports whether this node is still leaving the election to a candidate to which it has granted a pre-vote.
func (n *Node) holdsBack() bool {
	n.pace.mu.Lock()
	defer n.pace.mu.Unlock()
	return n.pace.preVoteTerm > n.leaderTerm.Load() && time.Now().Before(n.pace.holdBackUntil)
}
