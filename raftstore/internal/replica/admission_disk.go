package replica

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/memberhealth"
)

// Admission control for disks
//
// Every node keeps a reserve of disk space (diskspace.go). This file has the rules by which the leader refuses writes
// while disks are below the reserve. Removing an element from a collection stores the whole remaining value, so workers
// could not drain a queue if every store were refused. The invariants are:
//
//  1. The leader decides before it proposes an operation. The state machine knows nothing of these rules.
//  2. An operation is admitted if it does not grow the data (growth.go). Two small kinds of growth are exempt, because
//     workers need them: the overhead of moving an element to another key, and a stream's pending entries. Published
//     messages, the access rules and the databases' limits are no growth. A paged collection counts as one value.
//  3. An operation that expects another version of a record is admitted, so that the client gets the conflict, or the
//     result of an earlier attempt.
//  4. Growth is admitted only while the leader and a quorum have half of their reserves left. The database with the
//     most data then gets no new keys or pages, and its existing keys grow by at most maxRewriteGrowth per write.
//  5. Every member that reports its free space must have room for the operation, and for those that go before it:
//     deletions and expiry, then workers, then rewrites of the same size, and last growth.
//  6. Admitted operations are rate limited, so that every node trims its Raft log faster than the log grows.
//  7. The pieces of a large transaction are neither staged nor applied, because they need space for a second copy.

const (
	// moveAllowance is how many bytes an operation may add on a nearly full disk if it also shrinks or deletes a
	// record. Redis commands such as LMOVE, SMOVE and RENAME, and scripts, may move data into a new record. The
	// allowance covers the new record's key, header and encryption overhead.
	moveAllowance = 512
	// maxRewriteGrowth is how many bytes a write may add to an existing key of the database that is refused first. A
	// login often grows a little, as when a counter gains a digit, and a refused set of memcached deletes it.
	maxRewriteGrowth = 1 << 10
	// deletionDivisor determines how much of the reserved disk space only deletions and expiry may use: the reserve
	// divided by deletionDivisor.
	deletionDivisor = 32
	// workerDivisor determines in the same way the space that rewrites of the same size leave to workers. Such rewrites
	// free nothing, and never stop.
	workerDivisor = 8
	// rewriteDivisor determines the space that growth leaves to those rewrites, in addition.
	rewriteDivisor = 16
	// drainRateDivisor sets the write rate limit on a nearly full disk. The limit, in bytes per second, is the size of
	// the disk reserve divided by drainRateDivisor.
	drainRateDivisor = 4
	// writeAmplification is how many bytes of disk space each byte of a value may need in the Raft log, and again in
	// the state file. Both files write new pages before they free old pages.
	writeAmplification = 2
)

// admission decides which writes the leader accepts while disks are nearly full. It implements [batch.Admission], and
// is safe for concurrent use.
type admission struct {
	self    serverid.ID
	records recordIndex
	health  *memberhealth.Members
	// reserve is how many bytes of disk space the node tries to keep free, or 0 for none. Writes that shrink the stored
	// data may still use that space.
	reserve atomic.Int64

	// setDatabases sets these.
	hasHalfReserve atomic.Bool
	refusedFirst   atomic.Uint64 // a dblist.Set
}

// setDatabases decides which databases may grow (invariant 4). list has those that are in use.
func (a *admission) setDatabases(list []dblimit.Database, hasHalfReserve bool) {
	most := dblimit.MostData(list).Bytes
	var largest dblist.Set
	for _, d := range list {
		if d.Bytes == most {
			largest |= dblist.Of(d.DB)
		}
	}
	a.refusedFirst.Store(uint64(largest))
	a.hasHalfReserve.Store(hasHalfReserve && most > 0)
}

// Admit reports whether op, which stores data, may be proposed although disks are nearly full.
func (a *admission) Admit(op *entry.Op) bool {
	if mutant.RefuseShrinking {
		return false
	}
	g, ok := measureGrowth(a.records, op)
	if !ok || g.reseals {
		return false
	}
	reserve := a.reserve.Load()
	need := writeAmplification * int64(len(op.Data)+len(op.Replies)+g.touched)
	mayGrow := a.hasHalfReserve.Load() && g.addsTo&dblist.Set(a.refusedFirst.Load()) == 0
	switch {
	case !g.drains() && !mayGrow:
		return false
	case !g.drains():
		need += reserve/workerDivisor + reserve/rewriteDivisor
	case g.rewrites && !g.shrinks:
		need += reserve / workerDivisor
	case g.bytes > 0, g.publishes:
		need += reserve / deletionDivisor
	}
	room := a.health.MinDrainSpace(a.self, time.Now()) // It already leaves out the space for deletions.
	return room.Known && need <= room.Bytes
}

// drains reports whether the operation counts as one that does not grow the data (invariants 2 and 3).
func (g *growth) drains() bool {
	allowed := g.pending
	if g.shrinks {
		allowed += moveAllowance
	}
	return g.conflict || g.bytes <= allowed
}

// Rate returns the limit, in bytes per second, on the writes that are still accepted while disks are nearly full.
func (a *admission) Rate() int64 {
	return max(1, cmp.Or(a.reserve.Load(), defaultReserve)/drainRateDivisor)
}
