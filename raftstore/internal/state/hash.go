package state

import (
	"cmp"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// The running hash identifies the sequence of log entries that a machine has applied. Its invariants are:
//
//  1. It starts with the entry that raises the level to level.RunningHash, and covers the index, term and checksum of
//     every command entry from there on. It therefore depends only on the Raft log.
//  2. It is flushed in the same transaction as the applied index, so restarts and snapshots preserve it.
//  3. The value 0 means that there is no hash, and is never compared. A state that is past that entry without a hash
//     never gets one, because members would start their hashes at different entries.

// hashKey is the metadata key under which the state file stores the hash of all applied log entries.
var hashKey = []byte("running hash")

// A Checkpoint is the hash of all applied log entries up to Index. Nodes compare checkpoints to detect that their
// states have diverged.
type Checkpoint struct {
	Index uint64 `json:"index"`
	Hash  uint64 `json:"hash"`
}

// keptCheckpoints is for how many recent log entries, at least, a machine remembers the hash of the log up to that
// entry.
const keptCheckpoints = 1 << 13

// extendHash adds the log entry just applied to the running hash of all applied entries. before is the cluster level
// (see package level) until this entry. The hash starts at the entry that raises the level to level.RunningHash.
func (m *Machine) extendHash(index, term uint64, data []byte, before int) {
	startsHash := before < level.RunningHash && m.c.level >= level.RunningHash
	if m.c.hash == 0 && !startsHash {
		return
	}
	h := m.c.hash
	for _, x := range [...]uint64{index, term, uint64(len(data))<<32 | uint64(entry.Checksum(data))} {
		h = mix(h ^ x)
	}
	m.c.hash = max(h, 1)
	m.noteTerm(index, term)
	m.checkpoints.add(index, m.c.hash)
}

// mix scrambles x with the final step of SplitMix64. It is a bijection, so once the log hashes of two nodes differ,
// applying the same further entries cannot make them equal.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// Checkpoint returns the hash of all log entries up to index. For an index that is not applied yet, it returns the hash
// up to the applied index instead. The hash is 0 if the machine does not remember it.
func (m *Machine) Checkpoint(index uint64) Checkpoint {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if index >= m.c.applied {
		return Checkpoint{m.c.applied, m.c.hash}
	}
	return Checkpoint{index, m.checkpoints.hashAt(index)}
}

// checkpoints holds the running hash as of each recent log entry, oldest first. Machine.mu guards it.
type checkpoints []Checkpoint

// reset forgets all entries, and starts again with the given one. It is called after a state has been loaded.
func (c *checkpoints) reset(index, hash uint64) { *c = checkpoints{{index, hash}} }

// add appends the hash as of a newly applied entry. It forgets old entries in batches.
func (c *checkpoints) add(index, hash uint64) {
	if len(*c) == 2*keptCheckpoints {
		*c = slices.Delete(*c, 0, keptCheckpoints)
	}
	*c = append(*c, Checkpoint{index, hash})
}

// hashAt returns the hash as of the entry at index, or 0 if that entry is too old.
func (c checkpoints) hashAt(index uint64) uint64 {
	next, _ := slices.BinarySearchFunc(c, index+1, func(point Checkpoint, index uint64) int {
		return cmp.Compare(point.Index, index)
	})
	if next == 0 {
		return 0
	}
	return c[next-1].Hash
}
