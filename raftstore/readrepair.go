package raftstore

import (
	"context"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// A record can outlive its encryption key. Versions up to 0.9.0 store such records when they restore a backup after a
// clock jump. Such a record reads as missing, but the state machine still has it, so every attempt to create it again
// would end in a conflict. Therefore the read deletes it (read repair). The invariants are:
//
//  1. A record is deleted only if the log time has passed the end of its key, so that all nodes erase that key. It is
//     not enough that this node's key file lacks the key.
//  2. The deletion is conditional on the record's version, so a concurrent write is never lost.
//  3. The read waits for the deletion. Otherwise a transaction that keeps retrying would reserve the record, and so
//     block the deletion.
//  4. The read succeeds even if the deletion fails. The next read tries again.

// readRepairTimeout limits how long one read waits for its deletions.
const readRepairTimeout = 500 * time.Millisecond

// hasOutlivedKey reports whether the item d, which was read with its value, has outlived its encryption key.
func (s *Store) hasOutlivedKey(d *state.Data) bool {
	end, expires := seal.KeyEnd(d.Bytes)
	if !d.Sealed || !expires || d.Expiry < end {
		return false
	}
	now, _ := s.node.Load().State.Clock()
	return end <= now
}

// deleteOutlived deletes the records among found that have outlived their encryption keys. found is the result of
// reading names with readCtx.
func (s *Store) deleteOutlived(readCtx context.Context, names []state.Name, found []state.Data) {
	// The deletions are the node's own writes, so they must not inherit the client's identity or rights from readCtx.
	ctx, cancel := context.WithTimeout(s.node.Load().Context, readRepairTimeout)
	defer cancel()
	defer context.AfterFunc(readCtx, cancel)()
	for i, name := range names {
		if ctx.Err() == nil && s.hasOutlivedKey(&found[i]) {
			unchanged := wire.Condition{If: wire.IfVersion, Version: found[i].Version}
			_, _ = s.Commit(ctx, []wire.Part{{Do: wire.DoErase, DB: name.In.DB(), Key: name.ID, If: unchanged}})
		}
	}
}
