package divergence

import (
	"encoding/json"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
)

// logStatus is the part of a member's raftstore.Status that describes its Raft log. It is available at every cluster
// format level.
type logStatus struct {
	Role         string `json:"role"`
	Term         uint64 `json:"term"`
	LastIndex    uint64 `json:"last_index"`
	LastTerm     uint64 `json:"last_term"`
	ConflictTerm uint64 `json:"conflict_term"`
}

const rollbackHint = "disks were probably restored from snapshots"

// ownLog is what this node knows about its own Raft log when it compares logs.
type ownLog struct {
	id serverid.ID
	// applied and term are the applied index and the Raft term, read before the members were probed.
	applied, term uint64
	leads         bool               // leads is set if this node is the leader of term.
	conflict      *raftnode.Conflict // conflict is the node's conflict with its leader, or nil.
	// shortTerm is the field logDecision.shortTerm of the previous comparison. A leader's log counts as too short only
	// if two consecutive comparisons find that in the same term.
	shortTerm uint64
}

// A logDecision is the result of one comparison of the members' Raft logs.
type logDecision struct {
	// shortTerm is the current term if the leader's Raft log ends before this node's applied index. Otherwise it is 0.
	shortTerm uint64
	finding   string // finding names an applied entry of this node that the leader lacks. It is "" if there is none.
	reason    string // reason says why this node must stop. It is "" if the node may continue.
}

// compareLogs compares this node's Raft log with the other members' logs (see decideByLogs), and records what it finds.
// It returns why this node must stop, or "" if the node may continue.
func (m *Monitor) compareLogs(n *replica.Replica, all probe.Results, applied, term uint64) (reason string) {
	d := decideByLogs(ownLog{id: n.ID, applied: applied, term: term, shortTerm: m.shortTerm,
		leads: n.Raft.Role() == raftnode.Leader && n.Raft.Term() == term, conflict: n.Raft.Conflict()}, all)
	m.shortTerm = d.shortTerm
	m.note(n.ID, byLog, d.finding)
	return d.reason
}

// decideByLogs checks whether the leader's Raft log lacks an entry that a member has applied. One of the two nodes must
// then stop:
//
//   - The member stops if a majority has accepted the leader's entries.
//   - The leader stops if a majority refuses its entries.
func decideByLogs(own ownLog, all probe.Results) (d logDecision) {
	var leader serverid.ID
	var leaderLast uint64
	var accepting, refusing []serverid.ID
	for _, a := range all {
		var st logStatus
		if a.Hello == nil || json.Unmarshal(a.Hello.Status, &st) != nil || st.Term != own.term {
			continue
		}
		if st.Role == "leader" && st.LastTerm == own.term {
			leader, leaderLast = a.ID, st.LastIndex
		}
		if st.ConflictTerm == own.term {
			refusing = append(refusing, a.ID)
		} else if st.LastTerm == own.term {
			accepting = append(accepting, a.ID)
		}
	}
	if own.leads && raftnode.Majority(all.Members(), refusing...) {
		d.reason = fmt.Sprintf("it leads term %d, but its Raft log lacks entries that %s have applied (%s)", own.term,
			names(refusing), rollbackHint)
		return d
	}

	// A leader must have every entry that this node has applied, so its log is too short if it ends before that. Act
	// only if two consecutive checks find this. The leader's status is not read atomically, so a single check can be
	// wrong.
	lacks, applied := false, own.applied
	if leader != "" && leaderLast < own.applied {
		lacks, d.shortTerm = own.shortTerm == own.term, own.term
	}
	c := own.conflict
	conflictsWithLeader := c != nil && c.Term == own.term && c.Leader == leader
	if conflictsWithLeader && c.Persistent {
		lacks, applied = true, c.Applied
	}
	if !lacks {
		return d
	}
	d.finding = fmt.Sprintf("%s has applied log entry %d, which the leader %s does not have", own.id.Name(), applied,
		leader.Name())
	if raftnode.Majority(all.Members(), accepting...) {
		d.reason = fmt.Sprintf("%s, and a majority (%s) has gone on without it (%s)", d.finding, names(accepting),
			rollbackHint)
	}
	return d
}
