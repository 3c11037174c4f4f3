package raftnode

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A Role is a node's Raft state: follower, candidate, leader or stopped.
type Role int

// These are the possible roles of a node.
const (
	Follower Role = iota
	Candidate
	Leader
	Stopped
)

// Role returns this node's current Raft role.
func (n *Node) Role() Role {
	switch n.raft.State() {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	case raft.Shutdown:
		return Stopped
	}
	return Follower
}

// ID returns this node's server ID.
func (n *Node) ID() serverid.ID { return n.id }

// Term returns the current Raft term.
func (n *Node) Term() uint64 { return n.raft.CurrentTerm() }

// LastIndex returns the index of the last entry in the log or in a snapshot.
func (n *Node) LastIndex() uint64 { return n.raft.LastIndex() }

// CommitIndex returns the index of the last entry that this node knows to be committed.
func (n *Node) CommitIndex() uint64 { return n.raft.CommitIndex() }

// LastEntry returns the index and term of the last entry in the log or in a snapshot. It parses Raft's statistics,
// because Raft exposes that term nowhere else.
func (n *Node) LastEntry() (index, term uint64) {
	stats := n.raft.Stats()
	number := func(key string) uint64 {
		x, _ := strconv.ParseUint(stats[key], 10, 64)
		return x
	}
	index, term = number("last_log_index"), number("last_log_term")
	if snapshot := number("last_snapshot_index"); snapshot > index {
		return snapshot, number("last_snapshot_term")
	}
	return index, term
}

// LeaderID returns the leader's server ID, or "" if this node knows no leader.
func (n *Node) LeaderID() serverid.ID {
	_, id := n.raft.LeaderWithID()
	return serverid.ID(id)
}

// Leader returns the ID and address of the leader to forward requests to. It returns false if this node is the leader
// or knows no leader. It also returns false if the leader is not in this node's configuration, because client data must
// not go to a node that merely claims to lead.
func (n *Node) Leader() (peernet.Peer, bool) {
	p, member := n.leader()
	if !member {
		return peernet.Peer{}, false
	}
	return p, true
}

// leader returns the current leader, unless that is this node, and whether the leader is in this node's Raft
// configuration. The result is cached for leaderCacheTTL, because every forwarded request needs it and each lookup
// copies the configuration.
func (n *Node) leader() (p peernet.Peer, member bool) {
	id := n.following()
	if id == "" || id == n.id {
		return peernet.Peer{}, false
	}
	now := time.Now()
	if k := n.leaderAt.Load(); k != nil && k.peer.ID == id && now.Sub(k.when) < leaderCacheTTL {
		return k.peer, true
	}
	m, member := n.Member(id)
	m.ID = id
	p = n.Peer(m)
	if member {
		n.leaderAt.Store(&knownLeader{p, now})
	}
	return p, member
}

// A knownLeader is a cached result of Leader, with the time of the lookup.
type knownLeader struct {
	peer peernet.Peer
	when time.Time
}

// leaderCacheTTL is how long the leader's address is cached. It is much shorter than any timeout that depends on the
// address.
const leaderCacheTTL = 10 * time.Millisecond

// Leads returns a channel that receives true when this node becomes the leader, and false when it loses leadership.
// Only one goroutine may receive from it.
func (n *Node) Leads() <-chan bool { return n.raft.LeaderCh() }

// observations holds the state for observing Raft's leadership events.
type observations struct {
	observer *raft.Observer
	observed chan raft.Observation

	mu      sync.Mutex
	changed chan struct{} // changed is closed and replaced at each leader change (see LeaderChanged).

	leaderTerm atomic.Uint64 // leaderTerm is the newest term whose leader this node knows.
}

func (n *Node) observe() {
	n.observed = make(chan raft.Observation, 16)
	n.observer = raft.NewObserver(n.observed, false, n.observes)
	n.raft.RegisterObserver(n.observer)
	// Call OnElected now if this node was elected before the observer was registered.
	if n.opts.OnElected != nil && n.raft.State() == raft.Leader {
		n.opts.OnElected(n.raft.CurrentTerm())
	}
	n.wg.Go(func() {
		for {
			select {
			case <-n.ctx.Done():
				return
			case <-n.observed:
				n.NotifyLeaderChanged()
			}
		}
	})
}

// observes is the filter of this node's raft.Observer, which Raft calls synchronously for each event. It runs the
// callbacks in Options. It returns true, so that the event is delivered, if the leader or this node's role has changed.
func (n *Node) observes(o *raft.Observation) bool {
	switch d := o.Data.(type) {
	case raft.RaftState:
		switch {
		case d == raft.Candidate && n.opts.OnCandidate != nil:
			n.opts.OnCandidate()
		case d == raft.Leader && n.opts.OnElected != nil:
			n.opts.OnElected(o.Raft.CurrentTerm())
		}
		return true
	case raft.LeaderObservation:
		if d.LeaderID != "" {
			n.noteLeader(serverid.ID(d.LeaderID), o.Raft.CurrentTerm())
		}
		return true
	}
	return false
}

// noteLeader records that the server id leads in term.
func (n *Node) noteLeader(id serverid.ID, term uint64) {
	previous := n.leaderTerm.Swap(term)
	if previous == term { // Raft also reports a leader that returns after a heartbeat timeout.
		return
	}
	n.health.noteLeader(id)
	n.updateElectionTimeout()
	if n.opts.OnLeader != nil {
		n.opts.OnLeader(id)
	}
}

// LeaderChanged returns a channel that is closed at the next change of the leader or of this node's knowledge about the
// leader.
func (n *Node) LeaderChanged() <-chan struct{} {
	n.observations.mu.Lock()
	defer n.observations.mu.Unlock()
	return n.observations.changed
}

// NotifyLeaderChanged wakes all goroutines that are waiting on a channel from LeaderChanged.
func (n *Node) NotifyLeaderChanged() {
	n.observations.mu.Lock()
	defer n.observations.mu.Unlock()
	close(n.observations.changed)
	n.observations.changed = make(chan struct{})
}
