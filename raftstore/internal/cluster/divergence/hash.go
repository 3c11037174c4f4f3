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
	// A different digest can stop this node. So wait until the verification has ended, to let the coordinating node
	// collect this node's digest first.
	if own, ended := m.auditStatus(n); ended && own.Result != nil {
		findings, reason := decideByDigests(n.ID, own, all, answers)
		m.noteAll(byContents, findings)
		if reason != "" {
			return reason
		}
	}
	findings, first := hashFindings(n.ID, n.State.Checkpoint, answers)
	m.noteAll(byHash, findings)
	if first.Index == 0 {
		return ""
	}
	// The members may have returned hashes for different log indexes, because some of them lag. Ask all of them again
	// for one index, so that the hashes are comparable.
	return decideByHashes(first, all, m.callAll(n.Context, n, answering, request{Index: first.Index}))
}

// hashFindings compares each member's running hash, a hash of all log entries that it has applied, with this node's
// hash at the same log index. The function checkpoint returns this node's hash at an index. findings has a description
// for each member that differs, and "" for each member that agrees. first is this node's hash at the lowest index at
// which a member differs, or zero.
func hashFindings(self serverid.ID, checkpoint func(index uint64) state.Checkpoint,
	answers map[serverid.ID]response) (findings map[serverid.ID]string, first state.Checkpoint) {
	findings = make(map[serverid.ID]string)
	for id, a := range answers {
		own := checkpoint(a.Checkpoint.Index)
		switch {
		// Skip the member if either hash is unknown, or if the hashes are for different log indexes.
		case own.Index != a.Checkpoint.Index || own.Hash == 0 || a.Checkpoint.Hash == 0:
		case own.Hash == a.Checkpoint.Hash:
			findings[id] = ""
		default:
			findings[id] = difference("running hashes", self, id, own.Index)
			if first.Index == 0 || own.Index < first.Index {
				first = own
			}
		}
	}
	return findings, first
}

// decideByHashes returns why this node must stop if a majority shares a running hash that differs from own. Otherwise
// it returns "".
func decideByHashes(own state.Checkpoint, all []raftnode.Member, answers map[serverid.ID]response) (reason string) {
	hashes := make(map[serverid.ID]uint64)
	for id, a := range answers {
		if a.Checkpoint.Index == own.Index && a.Checkpoint.Hash != 0 {
			hashes[id] = a.Checkpoint.Hash
		}
	}
	if hash, holders := quorumValue(all, hashes); holders != nil && hash != own.Hash {
		return fmt.Sprintf("up to log index %d it has applied other entries than the majority (%s)", own.Index,
			names(holders))
	}
	return ""
}

// decideByDigests compares this node's digest of its data, own.Result, with the other members' digests from the same
// verification. It returns a description per member, as digestFindings does. It also returns why this node must stop,
// or "" if the node may continue.
func decideByDigests(self serverid.ID, own auditStatus, all []raftnode.Member,
	answers map[serverid.ID]response) (findings map[serverid.ID]string, reason string) {
	digests := make(map[serverid.ID]uint64)
	for id, a := range answers {
		if r := a.Audit.Result; r != nil && bytes.Equal(a.Audit.Marker, own.Marker) && r.Index == own.Result.Index {
			digests[id] = r.Digest
		}
	}
	if digest, holders := quorumValue(all, digests); holders != nil && digest != own.Result.Digest {
		reason = fmt.Sprintf("dc_admin verify found that its contents at log index %d differ from those of the "+
			"majority (%s)", own.Result.Index, names(holders))
	}
	return digestFindings(self, *own.Result, digests), reason
}

// digestFindings returns a description for each member whose digest differs from own, and "" for each member that
// agrees.
func digestFindings(self serverid.ID, own state.AuditResult, digests map[serverid.ID]uint64) map[serverid.ID]string {
	findings := make(map[serverid.ID]string)
	for id, digest := range digests {
		findings[id] = ""
		if digest != own.Digest {
			findings[id] = difference("contents", self, id, own.Index)
		}
	}
	return findings
}
