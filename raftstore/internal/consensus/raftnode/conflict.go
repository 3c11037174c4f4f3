package raftnode

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Applied entries are never replaced
//
// Raft guarantees that a leader has every committed entry (thesis, section 3.6), unless disks have gone back in time.
// hashicorp/raft does not check that: it truncates its log, and the state machine keeps the old entries' effects.
//
//  1. A request of the current or a later term is refused if it shows that the sender's log lacks an entry that this
//     node has applied. The reference is the state machine's applied index, which survives a restart and compaction;
//     Raft's commit index does not. The state machine checks the contents of a snapshot: see Node.install.
//  2. A request of an earlier term proves nothing. Raft rejects it, and the sender steps down.
//  3. A refusal alone never stops a node: the request may be forged, or the leader may be the node that differs. It is
//     recorded as a Conflict, and package divergence asks the other members.
//  4. A conflict ends when the leader sends a request that agrees with the applied entry, or when its term is over.

// errConflict is the error for a request that contradicts a committed entry.
var errConflict = errors.New("it conflicts with a committed entry")

// A position identifies a log entry.
type position struct{ index, term uint64 }

// excludes reports whether no log can hold both entries. Terms never decrease along a log.
func (p position) excludes(q position) bool {
	return q.index <= p.index && q.term > p.term || q.index >= p.index && q.term < p.term
}

// A Conflict says that the leader's log lacks an entry that this node has applied.
type Conflict struct {
	Leader  serverid.ID
	Term    uint64 // is the leader's term
	Applied uint64 // is this node's applied index
	// Persistent is set once the leader has repeated the conflict for a heartbeat timeout, with no request in between
	// that agrees with this node.
	Persistent bool

	since time.Time
}

// Conflict returns this node's conflict with its current leader, or nil if there is none.
func (n *Node) Conflict() *Conflict {
	if c := n.conflict.Load(); c != nil && c.Term == n.Term() && c.Leader == n.LeaderID() {
		return c
	}
	return nil
}

// checkApplied returns an errConflict if a leader's request contradicts an entry that this node has committed.
func (n *Node) checkApplied(from serverid.ID, command any) error {
	var term uint64
	var base position // precedes the entries, or ends the snapshot
	var entries []*raft.Log
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		term, base, entries = req.Term, position{req.PrevLogEntry, req.PrevLogTerm}, req.Entries
	case *raft.InstallSnapshotRequest:
		term, base = req.Term, position{req.LastLogIndex, req.LastLogTerm}
	}
	// Read the term last: it is then at least the term in which these entries were committed.
	applied, committed := *n.fsm.last.Load(), n.raft.CommitIndex()
	if base.index == 0 && len(entries) == 0 || applied.index == 0 && committed == 0 || term < n.Term() {
		return nil
	}
	_, isSnapshot := command.(*raft.InstallSnapshotRequest)
	conflicts := base.index > 0 && applied.excludes(base) || isSnapshot && n.replaces(base, applied, committed)
	last := base
	for _, e := range entries {
		last = position{e.Index, e.Term}
		conflicts = conflicts || applied.excludes(last) || n.replaces(last, applied, committed)
	}
	if conflicts {
		n.noteConflict(from, term, applied.index)
		return fmt.Errorf("%w: this node has applied entry %d of term %d", errConflict, applied.index, applied.term)
	}
	if c := n.conflict.Load(); c != nil && c.Leader == from && c.Term == term && !isSnapshot &&
		last.index >= applied.index && (base.index <= applied.index || n.holds(base)) {
		n.conflict.Store(nil)
	}
	return nil
}

// replaces reports whether this node's log has another committed entry at the index of p.
//
// A state that came with a snapshot may be ahead of the Raft log, which may then still have entries that were never
// committed. The log is known to have the applied entries only if it has the last of them.
func (n *Node) replaces(p, applied position, committed uint64) bool {
	if p.index > committed && (p.index > applied.index || !n.holds(applied)) {
		return false
	}
	var own raft.Log
	return n.logs.GetLog(p.index, &own) == nil && own.Term != p.term
}

// holds reports whether this node's log has the entry p.
func (n *Node) holds(p position) bool {
	var own raft.Log
	return n.logs.GetLog(p.index, &own) == nil && own.Term == p.term
}

// noteConflict records a conflict if the sender is the leader that this node follows. A new leader becomes that with
// its first heartbeat, and repeats the request.
func (n *Node) noteConflict(from serverid.ID, term, applied uint64) {
	if from != n.LeaderID() || term != n.Term() {
		return
	}
	c := &Conflict{Leader: from, Term: term, Applied: applied, since: time.Now()}
	if old := n.Conflict(); old != nil {
		c.since, c.Persistent = old.since, time.Since(old.since) >= n.opts.Heartbeat
	}
	n.conflict.Store(c)
}
