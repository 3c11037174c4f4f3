package divergence

import (
	"bytes"
	"fmt"
	"math"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// compareStates checks whether this node's state differs from the state of the reachable members. It compares the
// running hashes of the applied entries, and the digests from the latest data verification. It returns why this node
// must stop, or "" if it may continue.
func (m *Monitor) compareStates(n *replica.Replica, all, answering []raftnode.Member) (reason string) {
	answers := m.callAll(n.Context, n, answering, request{Index: n.State.Checkpoint(math.MaxUint64).Index})
	if reason := m.compareDigests(n, all, answers); reason != "" {
		return reason
	}
	var first state.Checkpoint // this node's hash at the lowest index at which a member differs
	for id, a := range answers {
		own := n.State.Checkpoint(a.Checkpoint.Index)
		switch {
		// Skip the member if either hash is unknown, or if the hashes are for different log indexes.
		case own.Index != a.Checkpoint.Index || own.Hash == 0 || a.Checkpoint.Hash == 0:
		case own.Hash == a.Checkpoint.Hash:
			m.note(id, byHash, "")
		default:
			m.note(id, byHash, difference("running hashes", n.ID, id, own.Index))
			if first.Index == 0 || own.Index < first.Index {
				first = own
			}
		}
	}
	if first.Index == 0 {
		return ""
	}
	// The members may have returned hashes for different log indexes, because some of them lag. Ask all of them again
	// for one index, so that the hashes are comparable.
	hashes := make(map[serverid.ID]uint64)
	for id, a := range m.callAll(n.Context, n, answering, request{Index: first.Index}) {
		if a.Checkpoint.Index == first.Index && a.Checkpoint.Hash != 0 {
			hashes[id] = a.Checkpoint.Hash
		}
	}
	if hash, holders := quorumValue(all, hashes); holders != nil && hash != first.Hash {
		return fmt.Sprintf("up to log index %d it has applied other entries than the majority (%s)", first.Index,
			names(holders))
	}
	return ""
}

// compareDigests compares this node's hash of its data with the other members' hashes from the same cluster-wide
// verification. A mismatch can stop this node. So compareDigests does nothing until the verification has ended, to let
// the coordinating node collect this node's hash first.
func (m *Monitor) compareDigests(n *replica.Replica, all []raftnode.Member, answers map[serverid.ID]response) string {
	own, ended := m.auditStatus(n)
	if !ended || own.Result == nil {
		return ""
	}
	digests := make(map[serverid.ID]uint64)
	for id, a := range answers {
		if r := a.Audit.Result; r != nil && bytes.Equal(a.Audit.Marker, own.Marker) && r.Index == own.Result.Index {
			digests[id] = r.Digest
		}
	}
	m.noteDigests(n.ID, *own.Result, digests)
	if digest, holders := quorumValue(all, digests); holders != nil && digest != own.Result.Digest {
		return fmt.Sprintf("dc_admin verify found that its contents at log index %d differ from those of the majority "+
			"(%s)", own.Result.Index, names(holders))
	}
	return ""
}

// noteDigests records which members' digests differ from this node's own.
func (m *Monitor) noteDigests(self serverid.ID, own state.AuditResult, digests map[serverid.ID]uint64) {
	for id, digest := range digests {
		text := ""
		if digest != own.Digest {
			text = difference("contents", self, id, own.Index)
		}
		m.note(id, byContents, text)
	}
}
