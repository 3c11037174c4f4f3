package state

import (
	"github.com/distcache/distcache/internal/core/virtualkey"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// keySetChanges holds one counter per database, which grows whenever a write creates or deletes a key. Clients read the
// counter as the version of the computed record [virtualkey.KeySet]. All counters are 0 while the cluster's format
// level is below level.KeySetVersions, because older state files do not store them.
type keySetChanges [wire.Databases]uint64

// keySetsKey is the key of the keySetChanges in the meta bucket.
var keySetsKey = []byte("key sets")

func (k *keySetChanges) encode() []byte { return appendIntegers(nil, k[:]...) }

func (k *keySetChanges) decode(b []byte) error {
	var to [wire.Databases]*uint64
	for db := range k {
		to[db] = &k[db]
	}
	return parseIntegers(keySetsKey, b, to[:]...)
}

// keySetChanged records that a write has created or deleted a key in a namespace.
func (m *Machine) keySetChanged(in Space) {
	if in == Sessions || m.c.level < level.KeySetVersions {
		return
	}
	// Raise the version number of the database's key set to at least the write counter, which jumps ahead after a
	// recovery or a restore. Version numbers from lost log entries are then never reused.
	last := &m.c.keySets[in.DB()]
	*last = max(*last+1, m.c.seq)
}

// isKeySet reports whether key names the virtual record whose version tracks a database's set of keys. It returns false
// if the cluster's format level does not support that record.
func (m *Machine) isKeySet(key []byte) bool {
	return string(key) == virtualkey.KeySet && m.c.level >= level.KeySetVersions
}

// keySetVersion returns the number that changes whenever a key is created or deleted in database db. It is never 0,
// because version 0 stands for a missing record.
func (m *Machine) keySetVersion(db uint8) uint64 { return versionOf(m.c.keySets[db] + 1) }

// locateKeySet returns a lookup result for the virtual record whose version tracks a database's set of keys.
func (m *Machine) locateKeySet(in Space) lookup {
	f := lookup{metadata: metadata{expiry: never, seq: m.keySetVersion(in.DB())}, virtual: true}
	if s := m.c.spaces[in]; s != nil {
		f.flags = uint32(m.c.flushable(s))
	}
	return f
}
