package replica

import (
	"encoding/binary"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A TermProof holds a follower's current Raft term and server ID. The follower sends it to the leader with each read
// request, to save a round trip.
//
// Before the leader serves a read, a quorum must confirm that it is still in the leader's term (see verifyLeadership).
// A TermProof is the follower's confirmation. It is valid because the follower looks up its term after the client's
// read has arrived. In a cluster of three, the leader and that follower form a quorum, so the leader need not ask any
// other voter.
type TermProof struct {
	term uint64
	ID   serverid.ID
}

// TermProof returns this node's current term and ID, to be sent to the leader with a read.
func (r *Replica) TermProof() TermProof { return TermProof{r.Raft.Term(), r.ID} }

// Append appends the wire encoding of p to dst: the term as a big-endian uint64, one byte for the length of the ID, and
// the ID.
func (p TermProof) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, p.term)
	return append(append(dst, byte(len(p.ID))), p.ID...)
}

// ParseTermProof decodes a TermProof from the start of b, and returns the remaining bytes.
func ParseTermProof(b []byte) (v TermProof, rest []byte, ok bool) {
	const head = 8 + 1
	if len(b) < head || len(b) < head+int(b[8]) {
		return v, nil, false
	}
	n := head + int(b[8])
	return TermProof{binary.BigEndian.Uint64(b), serverid.ID(b[head:n])}, b[n:], true
}

// ProvenIndex returns the log index that a linearizable read must see, without asking other voters whether this node
// still leads. It relies on v, which holds the ID and current Raft term of one follower. ok is true only if that
// follower is in the leader's term, and the two nodes form a quorum.
func (r *Replica) ProvenIndex(v TermProof) (index ReadIndex, ok bool) {
	term := r.Serving.Load()
	isFromFollower := v.term == term && v.ID != r.ID
	if !r.Leads() || !isFromFollower || !raftnode.Majority(r.Raft.Members(), r.ID, v.ID) {
		return ReadIndex{}, false
	}
	index = r.currentReadIndex()
	return index, r.Leads() && r.Serving.Load() == term
}
