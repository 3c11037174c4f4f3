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

// compareLogs checks whether the leader's Raft log lacks an entry that a member has applied. One of the two nodes must
// then stop:
//
//   - The member stops if a majority has accepted the leader's entries.
//   - The leader stops if a majority refuses its entries.
//
// The parameters applied and term are this node's applied index and Raft term, read before the members were probed.
// compareLogs returns why this node must stop, or "" if it may continue.
func (m *Monitor) compareLogs(n *replica.Replica, all probe.Results, applied, term uint64) (reason string) {
	var leader serverid.ID
	var leaderLast uint64
	var accepting, refusing []serverid.ID
	for _, a := range all {
		var st logStatus
		if a.Hello == nil || json.Unmarshal(a.Hello.Status, &st) != nil || st.Term != term {
			continue
		}
		if st.Role == "leader" && st.LastTerm == term {
			leader, leaderLast = a.ID, st.LastIndex
		}
		if st.ConflictTerm == term {
			refusing = append(refusing, a.ID)
		} else if st.LastTerm == term {
			accepting = append(accepting, a.ID)
		}
	}
	if n.Raft.Role() == raftnode.Leader && n.Raft.Term() == term && raftnode.Majority(all.Members(), refusing...) {
		return fmt.Sprintf("it leads term %d, but its Raft log lacks entries that %s have applied (%s)", term,
			names(refusing), rollbackHint)
	}

	// A leader must have every entry that this node has applied, so its log is too short if it ends before that. Act
	// only if two consecutive checks find this. The leader's status is not read atomically, so a single check can be
	// wrong.
	short := leader != "" && leaderLast < applied
	lacks := short && m.shortTerm == term
	if m.shortTerm = 0; short {
		m.shortTerm = term
	}
	if c := n.Raft.Conflict(); c != nil && c.Persistent && c.Term == term && c.Leader == leader {
		lacks, applied = true, c.Applied
	}
	if !lacks {
		m.note(n.ID, byLog, "")
		return ""
	}
	text := fmt.Sprintf("%s has applied log entry %d, which the leader %s does not have", n.ID.Name(), applied,
		leader.Name())
	m.note(n.ID, byLog, text)
	if !raftnode.Majority(all.Members(), accepting...) {
		return ""
	}
	return fmt.Sprintf("%s, and a majority (%s) has gone on without it (%s)", text, names(accepting), rollbackHint)
}
