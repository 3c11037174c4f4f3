// Package recovery gives a cluster that has lost its majority other members.
//
// Nothing in the survivors' files is rewritten. A Recovery, which a survivor keeps in node.json, replaces each
// configuration that its log or its snapshot had until then, when Raft reads it. To Raft the new members have been the
// only ones from the beginning. Each has a new server ID, so that no member of the cluster as it was has a say.
//
// Why that is safe for two survivors whose logs differ:
//
//   - Entries keep their index and term, so Raft compares the logs as ever (thesis, section 5.4.1). Configurations of
//     the same index and term are replaced by the same bytes on both.
//   - Two voters are a majority only together. So the one with the longer log leads, by the term of its last entry,
//     then by its index, and that log has every committed entry that either of them has (leader completeness).
//   - A configuration that the new cluster makes has a later term than any entry that a survivor had, for its leader
//     needed the votes of both. So the Term tells the old ones from the new ones.
//
// With three survivors two could elect a leader whose log lacks what only the third one has. So there are two at most.
//
// Records must get versions that the lost members have not given, and all nodes the same. A single survivor leaves some
// out at once, and whoever joins gets its state. The states of two survivors may differ by log entries, so the log must
// say where: the terms of the new cluster begin at the next multiple of a number that no cluster reaches by elections
// ([FirstTerm]), and the state machine leaves out versions where the log passes one ([Between]). A server may go to a
// later term at any time.
package recovery

import (
	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// MaxMembers is the number of survivors that a cluster can be recovered with.
const MaxMembers = 2

// termsPerRecovery is how many terms there are between two recoveries.
const termsPerRecovery = 1 << 20

// FirstTerm is the one from which a cluster goes on whose log has ended in a term. Two survivors come to the same.
func FirstTerm(last uint64) uint64 { return (last/termsPerRecovery + 1) * termsPerRecovery }

// Between tells whether there was a recovery between two terms.
func Between(a, b uint64) bool { return a/termsPerRecovery < b/termsPerRecovery }

// A Recovery is what became of a server's log when its cluster was recovered. A nil *Recovery changes nothing.
type Recovery struct {
	From    serverid.ID   `json:"from"` // whose log it was
	Term    uint64        `json:"term"` // of its last entry
	Members []raft.Server `json:"members"`
	// Ahead is the index of the last entry if only the state file has that one, not the log; otherwise 0.
	Ahead uint64 `json:"ahead,omitempty"`
	// Replaced are the members of the cluster as it was that have no part in the new one.
	Replaced []serverid.ID `json:"replaced"`
}

func (r *Recovery) configuration() raft.Configuration { return raft.Configuration{Servers: r.Members} }

// Entry replaces the configuration in a log entry, if it is one from before.
func (r *Recovery) Entry(e *raft.Log) {
	if r != nil && e.Type == raft.LogConfiguration && e.Term <= r.Term {
		e.Data = raft.EncodeConfiguration(r.configuration())
	}
}

// Snapshot replaces the configuration in a snapshot's record, if it is one from before.
func (r *Recovery) Snapshot(m *raft.SnapshotMeta) {
	if r != nil && m.Term <= r.Term {
		m.Configuration = r.configuration()
	}
}

// Continues tells whether the log of a server is this one's from before.
func (r *Recovery) Continues(owner serverid.ID) bool {
	return r != nil && owner != "" && owner == r.From
}
