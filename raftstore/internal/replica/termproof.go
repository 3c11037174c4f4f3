package replica

import (
	"encoding/binary"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A TermProof is what a follower sends with its request for a read index, or for a read: its term and its server ID.
//
// The follower reads its term after the reads arrived that wait for the answer. So the proof is worth as much as an
// answer to the leader's own question (see verifyLeadership). Where leader and follower are a majority of the voters, as in a
// cluster of three, the leader need not ask anybody.
type TermProof struct {
	term uint64
	ID   serverid.ID
}

// TermProof is this node's, as of now.
func (r *Replica) TermProof() TermProof { return TermProof{r.Raft.Term(), r.ID} }

// Append gives a proof as it is sent: u64 term; the length of the ID in one byte; the ID.
func (p TermProof) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, p.term)
	return append(append(dst, byte(len(p.ID))), p.ID...)
}

// ParseTermProof reads a proof, and gives what follows it.
func ParseTermProof(b []byte) (v TermProof, rest []byte, ok bool) {
	const head = 8 + 1
	if len(b) < head || len(b) < head+int(b[8]) {
		return v, nil, false
	}
	n := head + int(b[8])
	return TermProof{binary.BigEndian.Uint64(b), serverid.ID(b[head:n])}, b[n:], true
}

// ProvenIndex is the read index, if a follower's proof is enough to give it.
func (r *Replica) ProvenIndex(v TermProof) (index ReadIndex, ok bool) {
	term := r.Serving.Load()
	if !r.Leads() || v.term != term || v.ID == r.ID || !raftnode.Majority(r.Raft.Members(), r.ID, v.ID) {
		return ReadIndex{}, false
	}
	index = r.currentReadIndex()
	return index, r.Leads() && r.Serving.Load() == term
}
