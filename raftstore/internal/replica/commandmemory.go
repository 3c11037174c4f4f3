package replica

import (
	"math"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// Memory for commands
//
// The keys of a small node may take nearly all of its memory, so large commands get only what the keys leave:
//
//  1. Only a hard limit counts, at which the kernel kills a node. A node survives exceeding a soft limit.
//  2. Each node shrinks the budget of the commands that it executes; see CommandMemory.
//  3. The pieces of a large transaction take memory on every member, whichever process executes it. So the leader
//     refuses the pieces that would not fit on a quorum; see pieceGate.
//  4. Both always get budget.MinSize. So a full node still takes a command of 4 MiB, or a transaction of twice that.
//  5. That is more than a full node can spare for concurrent commands, so a full follower forwards few large writes at
//     a time; see admitForward in package raftstore.
//  6. These limits count live data. For the garbage that large values leave, see sysmem.AwaitCollector.

// transitBytes is the memory for the copies of a transaction's pieces on their way through the Raft log.
const transitBytes = 16 << 20

// commandMemory returns the memory for commands on a node that has the given number of spare bytes.
func commandMemory(spare int64) int64 {
	return max(budget.MinSize, spare-spare%(1<<20)) // With whole MiB, the result seldom changes during a command.
}

// CommandMemory returns how many bytes this node's keys leave for commands. It does not block.
func (r *Replica) CommandMemory() int {
	return int(min(commandMemory(r.State.SpareBytes()), math.MaxInt))
}

// A pieceGate is a [batch.MemoryAdmission] that also refuses the pieces of transactions for which the members have no
// memory.
type pieceGate struct {
	batch.MemoryAdmission
	r *Replica
}

// Reserve implements [batch.MemoryAdmission]. Pieces need no reservation, because only one large entry is in flight at
// a time.
func (g pieceGate) Reserve(ops []entry.Op) (bytes int64, err error) {
	indexes, pieces := g.r.State.PieceDemand(ops)
	if pieces == 0 {
		return g.MemoryAdmission.Reserve(ops)
	}
	limit := g.r.QuorumHardLimit().Bytes // It is 0 if the members of a quorum have reported none.
	if limit != 0 && pieces > commandMemory(state.SpareMemory(limit, indexes))-transitBytes {
		g.r.capacityLog.WarnOf("pieces", "a large transaction was refused, because the keys leave too little memory "+
			"for it: write less data per transaction, or add memory", "limit", bytesize.Format(limit))
		return 0, batch.ErrFull
	}
	return g.MemoryAdmission.Reserve(ops)
}
