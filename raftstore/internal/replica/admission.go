package replica

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// Admission control on a nearly full disk
//
// Removing an element from a collection stores the whole remaining value. A leader that refused every store would
// therefore keep consumers from draining the queue that filled the disk. So the leader admits some stores:
//
//  1. The leader decides before it proposes an operation. The state machine knows nothing of disks, so nodes of every
//     release apply the same log in the same way.
//  2. An operation is admitted if it does not grow the data. Two small kinds of growth are exempt, because consumers
//     cannot work without them: the overhead of moving an element to another key, and a stream's pending entries.
//  3. The leader compares with the state that it has applied. If an operation names another version of a record, its
//     growth is unknown. It is admitted, so that the client gets the conflict, or the result of an earlier attempt.
//  4. An operation is admitted only if every member that reports its room can write it without using the last part of
//     its reserve, which is kept for deletions and expiry.
//  5. Admitted operations are rate limited, so that every node trims its Raft log faster than the log grows.

const (
	// moveAllowance is how many bytes an operation may add if it also shrinks or deletes a record. It covers the key,
	// header and seal of the record to which LMOVE, SMOVE, RENAME or a script moves data.
	moveAllowance = 512
	// deletionDivisor is the fraction of the reserve that is kept for deletions and expiry.
	deletionDivisor = 32
	// drainRateDivisor is the fraction of the reserve that admitted operations may write per second.
	drainRateDivisor = 4
	// writeAmplification is the disk space that a byte of a value may take in the Raft log, and again in the state
	// file: both write new pages before they free old pages.
	writeAmplification = 2
)

// drainSpace returns how many bytes the Raft log and the state file can each take for certain, if the file system has
// free bytes and the two files have preallocated log and state bytes.
func drainSpace(free, log, state int64) int64 {
	return min(min(log, state)+free, (log+state+free)/2)
}

// recordIndex describes the records that a node has applied. It is a [state.Machine].
type recordIndex interface {
	Have(in state.Space, id []byte, now uint64) (state.Data, bool, error)
}

// admission implements [batch.Admission]. It is safe for concurrent use.
type admission struct {
	self    serverid.ID
	records recordIndex
	health  *memberhealth.Members
	reserve atomic.Int64 // the part of this node's reserve that draining relies on; 0 if it has no reserve
}

// Admit reports whether op, which stores data, may be proposed although disks are nearly full.
func (a *admission) Admit(op *entry.Op) bool {
	if mutant.RefuseShrinking {
		return false
	}
	g := growth{records: a.records}
	switch op.Kind {
	case entry.Store:
		g.add(&entry.Part{Reseal: op.Reseal,
			Part: wire.Part{Do: wire.DoStore, Key: op.ID, If: op.If, Record: wire.Record{Value: op.Data}}})
	case entry.Change:
		for p := range entry.Parts(op.Data) {
			g.add(&p)
		}
	default:
		return false
	}
	if !g.drains() {
		return false
	}
	need := writeAmplification * int64(len(op.Data))
	if g.bytes > 0 { // exempt growth stops first, so that it cannot lock out the operations that free space
		need += a.reserve.Load() / deletionDivisor
	}
	room := a.health.MinDrainSpace(a.self, time.Now())
	return room.Known && need <= room.Bytes
}

// Rate returns how many bytes per second admitted operations may write.
func (a *admission) Rate() int64 {
	return max(1, cmp.Or(a.reserve.Load(), defaultReserve)/drainRateDivisor)
}

// growth adds up how the parts of one operation change the size of the data.
type growth struct {
	records recordIndex

	bytes    int  // the net growth of keys and values
	pending  int  // the part of the growth that consumer groups caused
	shrinks  bool // a record gets smaller or is deleted
	conflict bool // a part names another version than the applied one
	reseals  bool // a part only seals a value again, which can wait until there is room
}

// add accounts for one part. Emptying a database earns no credit, because its space is freed only later.
func (g *growth) add(p *entry.Part) {
	if p.Do == wire.DoEmpty {
		return
	}
	// A failed state machine reports every record as missing. Nothing that it admits is applied.
	old, exists, _ := g.records.Have(state.Database(p.DB), p.Key, 0)
	versioned := p.If.If == wire.IfVersion
	g.conflict = g.conflict || versioned && (!exists || old.Version != p.If.Version)
	g.reseals = g.reseals || p.Reseal
	switch {
	case p.Do == wire.DoErase && exists:
		g.bytes -= len(p.Key) + old.Size
		g.shrinks = true
	case p.Do != wire.DoStore:
	case exists && (versioned || p.If.If != wire.IfAbsent && len(p.Value) < old.Size):
		g.bytes += len(p.Value) - old.Size
		g.shrinks = g.shrinks || len(p.Value) < old.Size
		if p.Type == wire.TypeStream && old.Type == wire.TypeStream {
			g.pending += max(0, int(int32(p.Flags-old.Flags))) // see wire.Record.Flags
		}
	default: // a new record, or a blind write that does not shrink the value
		g.bytes += len(p.Key) + len(p.Value)
	}
}

// drains reports whether the operation is of a kind that a nearly full disk admits.
func (g *growth) drains() bool {
	allowed := g.pending
	if g.shrinks {
		allowed += moveAllowance
	}
	return !g.reseals && (g.conflict || g.bytes <= allowed)
}
