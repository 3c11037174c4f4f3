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
// Raft guarantees that a leader has every committed entry (thesis, section 3.6), unless disks were rolled back.
// hashicorp/raft does not check this: it truncates its log, while the state machine keeps the effects of the old
// entries.
//
//  1. A request of the current or a newer term is refused if it shows that the sender's log lacks an entry that this
//     node has applied. The reference is the state machine's applied index, which survives restarts and compaction,
//     unlike Raft's commit index. The state machine checks the contents of a snapshot (see Node.install).
//  2. A request of an older term proves nothing. Raft rejects it, and the sender steps down.
//  3. A refusal alone never stops a node, because the request may be forged or the leader may be the node that
//     diverged. The refusal is recorded as a Conflict, and package divergence consults the other members.
//  4. A conflict ends when the leader sends a request that agrees with the applied entry, or when the leader's term is
//     over.

// errConflict is the error for a request that contradicts a committed entry.
var errConflict = errors.New("the Raft request conflicts with a committed entry")

// A position identifies a log entry.
type position struct{ index, term uint64 }

// excludes reports whether no Raft log can contain both the entry at p and the entry at q. It relies on the rule that
// terms never decrease along a log.
func (p position) excludes(q position) bool {
	return q.index <= p.index && q.term > p.term || q.index >= p.index && q.term < p.term
}

// A Conflict says that the leader's log lacks an entry that this node has applied.
type Conflict struct {
	Leader  serverid.ID
	Term    uint64 // Term is the leader's term.
	Applied uint64 // Applied is this node's applied index.
	// Persistent is set once the leader has contradicted this node's applied log entries for a whole heartbeat timeout,
	// without one agreeing request in between.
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

// checkApplied returns an errConflict if a leader's request contradicts an entry that this node has committed. The
// parameter passed is the value of fsm.passed, which is behind the applied entry if the state is ahead of the log.
func (n *Node) checkApplied(from serverid.ID, command any, passed position) error {
	var term uint64
	var base position // the entry that precedes the request's entries, or the snapshot's last entry
	var entries []*raft.Log
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		term = req.Term
		base = position{req.PrevLogEntry, req.PrevLogTerm}
		entries = req.Entries
	case *raft.InstallSnapshotRequest:
		term, base = req.Term, position{req.LastLogIndex, req.LastLogTerm}
	}
	// Read the applied and committed positions first, and this node's term afterwards. Then the term cannot be older
	// than those positions, so the check below reliably ignores requests from outdated leaders.
	applied, committed := *n.fsm.last.Load(), n.raft.CommitIndex()
	namesNoEntry := base.index == 0 && len(entries) == 0
	nothingIsCommitted := applied.index == 0 && committed == 0
	if namesNoEntry || nothingIsCommitted || term < n.Term() {
		return nil
	}
	_, isSnapshot := command.(*raft.InstallSnapshotRequest)
	conflicts := base.index > 0 && (applied.excludes(base) || passed.excludes(base))
	if isSnapshot {
		conflicts = conflicts || n.replaces(base, applied, committed)
	}
	last := base
	for _, e := range entries {
		last = position{e.Index, e.Term}
		conflicts = conflicts || applied.excludes(last) || passed.excludes(last) || n.replaces(last, applied, committed)
	}
	if conflicts {
		n.noteConflict(from, term, applied.index)
		return fmt.Errorf("%w: this node has applied entry %d of term %d", errConflict, applied.index, applied.term)
	}
	c := n.conflict.Load()
	hadConflict := c != nil && c.Leader == from && c.Term == term
	if !hadConflict || isSnapshot {
		return nil
	}
	confirmsAppliedEntry := last.index >= applied.index && (base.index <= applied.index || n.holds(base))
	if confirmsAppliedEntry {
		n.conflict.Store(nil)
	}
	return nil
}

// replaces reports whether accepting a leader's entry at position p would overwrite a different, committed entry in
// this node's log.
//
// An entry counts as committed if it is at or below the commit index. Entries up to the applied index count too, but
// only if the log contains the last applied entry. Otherwise the state came from a snapshot, and the log may still hold
// old entries that were never committed.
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

// noteConflict records that the sender of a Raft request lacks a log entry that this node has applied. It does nothing
// unless the sender is this node's current leader. A new leader's conflict is not missed: its first heartbeat makes it
// the current leader, and it then repeats the refused request.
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
