package replica

import (
	"github.com/distcache/distcache/internal/data/dblist"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// This file measures how an operation changes the size of the stored data. The rules that use the result are in
// admission_disk.go.

// recordIndex looks up the metadata of applied records. [state.Machine] implements it.
type recordIndex interface {
	Have(in state.Space, id []byte, now uint64) (state.Data, bool, error)
	TreeBytes(db uint8, number uint32) int
}

// A growth accumulates how much one write operation, which may change several records, grows or shrinks the stored
// data.
type growth struct {
	records recordIndex

	bytes   int  // bytes is the net change in the total size of keys and values that the operation causes.
	pending int  // pending is how many of those bytes are exempt, such as the pending entries of consumer groups.
	touched int  // touched is the total size of the values that the state file must copy to change their expiry.
	shrinks bool // shrinks is set if the operation makes a record smaller or deletes it.
	// conflict is set if the operation expects a version of a record that is not the record's current version.
	conflict bool
	// reseals is set if the operation only re-encrypts a value. Such an operation is refused on a nearly full disk,
	// because it can wait.
	reseals   bool
	publishes bool // publishes is set if the operation publishes a message.
	rewrites  bool // rewrites is set if the operation overwrites a value without expecting a version.

	// addsTo has the databases in which the operation creates a record or a page, or enlarges a record by more than
	// maxRewriteGrowth.
	addsTo dblist.Set

	trees map[treeID]*treeGrowth // the paged collections that the operation changes, which addTrees adds to the totals
}

// measureGrowth returns how op would change the records. ok is false if op stores a TLS session, a part of a backup or
// a piece of a large transaction.
func measureGrowth(records recordIndex, op *entry.Op) (g growth, ok bool) {
	g.records = records
	switch op.Kind {
	case entry.Store:
		g.add(&entry.Part{Reseal: op.Reseal,
			Part: wire.Part{Do: wire.DoStore, Key: op.ID, If: op.If, Record: wire.Record{Value: op.Data}}})
	case entry.Change:
		for p := range entry.Parts(op.Data) {
			if stagedcommit.IsStage(&p.Part) || stagedcommit.IsApply(&p.Part) {
				return g, false
			}
			g.add(&p)
		}
	default:
		return g, false
	}
	g.addTrees()
	return g, true
}

// add adds to g the change in data size that p, one part of an operation, would cause. Emptying a database does not
// count as shrinking the data, because the space is freed only later.
func (g *growth) add(p *entry.Part) {
	g.publishes = g.publishes || p.Do == wire.DoPublish
	isSetting := internalkey.IsLimit(p.Key) || string(p.Key) == internalkey.Access
	changesSetting := p.DB == 0 && isSetting && !p.Reseal
	if p.Do == wire.DoEmpty || p.Do == wire.DoPublish || changesSetting {
		return
	}
	// The error can be ignored: a failed state machine reports every record as missing, and applies no more writes.
	old, exists, _ := g.records.Have(state.Database(p.DB), p.Key, 0)
	versioned := p.If.If == wire.IfVersion
	g.conflict = g.conflict || versioned && (!exists || old.Version != p.If.Version)
	g.reseals = g.reseals || p.Reseal
	overwrites := exists && p.If.If != wire.IfAbsent
	if p.Do == wire.DoStore && (!overwrites || len(p.Value) > old.Size+maxRewriteGrowth) {
		g.addsTo |= dblist.Of(p.DB % wire.Databases) // Pages count for the database of their collection.
	}
	switch {
	case p.Do == wire.DoTouch:
		g.touched += old.Size
	case g.addToTree(p, &old, exists):
	case p.Do == wire.DoErase && exists:
		g.bytes -= len(p.Key) + old.Size
		g.shrinks = true
	case p.Do != wire.DoStore:
	case overwrites && (versioned || len(p.Value) <= old.Size):
		g.bytes += len(p.Value) - old.Size
		g.shrinks = g.shrinks || len(p.Value) < old.Size
		g.rewrites = g.rewrites || !versioned
		if p.Type == wire.TypeStream && old.Type == wire.TypeStream {
			// The Flags of a stream record hold the size, in bytes, of its consumer groups' pending entries.
			g.pending += max(0, int(int32(p.Flags-old.Flags)))
		}
	default: // In all other cases, assume that the data grows by the full size of the key and value.
		g.bytes += len(p.Key) + len(p.Value)
	}
}

// drainSpace returns how many bytes can be written to both the Raft log and the state file without filling the disk.
// The parameter free is the free space of the file system. The parameters log and state are the bytes preallocated in
// the two files.
func drainSpace(free, log, state int64) int64 {
	return min(min(log, state)+free, (log+state+free)/2)
}
