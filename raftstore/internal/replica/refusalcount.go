package replica

import (
	"hash/maphash"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// maxRefusedKeys limits the number of keys that a refusalFilter remembers.
const maxRefusedKeys = 4096

// A refusalFilter keeps the retries of a refused group commit from being counted twice.
//
// The commands of a pipeline share a commit. If that commit is refused, their server sends them one by one. The leader
// cannot tell such a commit from a transaction, so it counts the commit, and then skips the first smaller write to any
// of its keys. The zero value is ready to use. It is not safe for concurrent use.
type refusalFilter struct {
	seed   maphash.Seed
	groups map[uint64]*refusedGroup // by the hash of a key
}

// A refusedGroup is a refused write of several keys.
type refusedGroup struct {
	keys      int
	isRetried bool
}

// isNew records that ops were refused, and reports whether that refusal must be counted.
func (f *refusalFilter) isNew(ops []entry.Op) bool {
	if f.groups == nil || len(f.groups) >= maxRefusedKeys {
		f.seed, f.groups = maphash.MakeSeed(), make(map[uint64]*refusedGroup)
	}
	keys := f.storedKeys(ops)
	isNew := true
	for _, key := range keys {
		if g := f.groups[key]; g != nil && !g.isRetried && len(keys) < g.keys {
			g.isRetried, isNew = true, false
			break
		}
	}
	if len(keys) > 1 {
		g := &refusedGroup{keys: len(keys)}
		for _, key := range keys[:min(len(keys), maxRefusedKeys/2)] {
			f.groups[key] = g
		}
	}
	return isNew
}

// storedKeys returns the hashes of the sessions and records that ops store, without the pages of collections.
func (f *refusalFilter) storedKeys(ops []entry.Op) (keys []uint64) {
	for i := range ops {
		if ops[i].Kind != entry.Change {
			keys = append(keys, maphash.Bytes(f.seed, ops[i].ID))
			continue
		}
		for p := range entry.Parts(ops[i].Data) {
			if p.Do == wire.DoStore && !codec.IsPageDB(p.DB) {
				keys = append(keys, maphash.Bytes(f.seed, p.Key)+uint64(p.DB))
			}
		}
	}
	return keys
}
