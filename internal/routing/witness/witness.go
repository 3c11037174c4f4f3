// Package witness lets a proxy make the quorum check of its own read, so that the read takes one round trip instead of
// two.
//
// A linearizable read needs a quorum to confirm that it is still in the leader's term (Raft thesis, section 6.4). With
// three voters, the leader and one follower are a quorum. A follower therefore attaches its term to the reads that it
// forwards, as a replica.TermProof. A proxy uses the same argument. It sends the read to the leader with the last known
// [Proof] of a follower, the witness. At the same time, it asks the witness for its current Proof. The invariants are:
//
//  1. The leader skips its quorum check only if it leads in the Proof's term, and forms a quorum with the witness.
//     Otherwise it serves an ordinary read.
//     Tests: TestLeaderChecksTheProof, TestAcceptsWitness, TestProofNeedsAQuorum, TestReplacedNodeIsNoWitness.
//  2. The proxy uses the leader's response only after the witness has returned the same Proof. Otherwise it discards
//     the response, and sends an ordinary read. Test: TestDeposedLeader.
//  3. The proxy sends both requests after the read has arrived. Terms only grow, so no newer leader had been elected
//     when the read arrived. No clock is involved. Test: TestDeposedLeader.
//  4. A Proof counts only for the read that carries it, and never reaches a store call that serves other requests too.
//     A client that sends a false Proof therefore deceives only itself. Test: TestProofHoldsForOneRead.
//  5. A node gives a Proof only while it is a ready voter and follows a leader.
//     Tests: TestOnlyFollowersGiveProofs, TestCopyIsNoWitness, TestDivergedNodeIsNoWitness.
//
// The two sides are in proxy/witness.go and raftstore/witness.go.
package witness

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/wire"
)

// These are the two requests of a witnessed read.
//
//	op      request                                                   response
//	TERM    empty                                                     status; if OK: Proof
//	PROVEN  Proof, u16 class and operation of the read, its payload   the response of the read
const (
	OpTerm   = codec.OpWatch + 3
	OpProven = codec.OpWatch + 4

	// StateOps is the number of operations in wire.ClassState that a server announces if it supports these two.
	StateOps = int(OpProven&0xff) + 1
	// ProvenOverhead is the number of bytes in a PROVEN request that precede the payload of the read.
	ProvenOverhead = proofSize + 2
)

// A Node is the side of a cluster node that takes part in witnessed reads. Its methods do not block, and are safe for
// concurrent use.
type Node interface {
	// Proof returns the node's current Proof, or the zero Proof if the node cannot be a witness.
	Proof() Proof
	// QuorumCheckTime returns how long the node's latest quorum check took, which is the time that a witness can save.
	// It returns 0 if the node has no use for a witness, for example because it is not the leader.
	QuorumCheckTime() time.Duration
}

// A Proof says that a follower is in a Raft term. Its encoding is the two fields as big-endian integers.
type Proof struct {
	Term     uint64
	Follower uint64 // Follower is a hash that identifies the follower to its leader.
}

const proofSize = 8 + 8

// IsZero reports whether p is the zero Proof, which proves nothing.
func (p Proof) IsZero() bool { return p == Proof{} }

// Append appends the encoding of p to dst.
func (p Proof) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, p.Term)
	return binary.BigEndian.AppendUint64(dst, p.Follower)
}

// parseProof decodes the first proofSize bytes of b.
func parseProof(b []byte) Proof {
	return Proof{Term: binary.BigEndian.Uint64(b), Follower: binary.BigEndian.Uint64(b[8:])}
}

// ParseTerm decodes the response to a TERM request. It returns the zero Proof for a refusal or a malformed response.
func ParseTerm(response []byte) Proof {
	if len(response) != 1+proofSize || wire.Status(response[0]) != wire.OK {
		return Proof{}
	}
	return parseProof(response[1:])
}

// Reads lists the operations that a PROVEN request may wrap.
var Reads = []wire.Op{wire.OpGet, wire.OpHave, codec.OpLoad, codec.OpRead}

// CanProve reports whether op is one of [Reads].
func CanProve(op wire.Op) bool { return slices.Contains(Reads, op) }

// AppendProven appends the fixed part of a PROVEN request to dst. The caller then appends the payload of the read.
func AppendProven(dst []byte, p Proof, read wire.Op) []byte {
	return binary.BigEndian.AppendUint16(p.Append(dst), uint16(read))
}

// ParseProven decodes a PROVEN request, whose Proof must not be zero. The returned payload aliases b.
func ParseProven(b []byte) (p Proof, read wire.Op, payload []byte, err error) {
	if len(b) < ProvenOverhead || parseProof(b).IsZero() {
		return Proof{}, 0, nil, framing.ErrState
	}
	return parseProof(b), wire.Op(binary.BigEndian.Uint16(b[proofSize:])), b[ProvenOverhead:], nil
}

// A Hint holds the results of the methods of [Node], from which a proxy chooses a witness. A node appends its Hint to
// the response to codec.WhomToAsk: the Proof, and then the time in microseconds as a u32.
type Hint struct {
	Proof           Proof
	QuorumCheckTime time.Duration
}

// Append appends the encoding of h to dst.
func (h Hint) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(h.Proof.Append(dst), uint32(h.QuorumCheckTime.Microseconds()))
}

// ParseHint decodes a Hint from the start of b. It returns the zero Hint if b is too short.
func ParseHint(b []byte) Hint {
	if len(b) < proofSize+4 {
		return Hint{}
	}
	microseconds := binary.BigEndian.Uint32(b[proofSize:])
	return Hint{Proof: parseProof(b), QuorumCheckTime: time.Duration(microseconds) * time.Microsecond}
}

type proofKey struct{}

// WithProof returns a context for one read that carries p (invariant 4). It returns ctx if p is zero.
func WithProof(ctx context.Context, p Proof) context.Context {
	if p.IsZero() {
		return ctx
	}
	return context.WithValue(ctx, proofKey{}, p)
}

// ProofOf returns the Proof that [WithProof] has attached to ctx, or the zero Proof.
func ProofOf(ctx context.Context) Proof {
	p, _ := ctx.Value(proofKey{}).(Proof)
	return p
}
