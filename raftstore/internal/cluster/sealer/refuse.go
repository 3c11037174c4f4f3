package sealer

import (
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// Refusing writes under a wrong or missing key file
//
// A node with a wrong key file would store values that are unreadable once it has the right file again. A node without
// a key file would store plaintext. The rules are:
//
//  1. A node refuses to store data if it has encrypted items, and no item in the form that it would store itself:
//     encrypted with one of its key rings or, if it has no key file, in plaintext. A cluster that has carried on after
//     the loss of a ring is therefore not affected.
//  2. A lost TLS session costs only a handshake, so a node that has a key file and no records may store data.
//  3. Deletions, flushes and restores are never refused, because they are the way out after the loss of a key.

// lacksDataKey reports whether a node with the items in m must refuse to store data.
func (s *Sealer) lacksDataKey(m *state.Machine) bool {
	items := m.ItemsByRing()
	if len(items) == 0 {
		return false
	}
	if !s.HasKey() {
		return m.Len() > 0 && m.Plain() == 0
	}
	for ring := range items {
		if s.HasRing(ring) {
			return false
		}
	}
	records, _ := m.Records()
	return records > 0
}

// updateRefusal stores the result of lacksDataKey for CheckStore, and returns it.
func (s *Sealer) updateRefusal(m *state.Machine) bool {
	refuses := s.lacksDataKey(m)
	s.refusesData.Store(refuses)
	return refuses
}

// CheckStore returns wire.Disconnected if ops would store data under a wrong or missing key file.
func (s *Sealer) CheckStore(ops []entry.Op) error {
	storesData := func(op entry.Op) bool { return op.Stores() && op.Kind != entry.Stage }
	if !s.refusesData.Load() || !slices.ContainsFunc(ops, storesData) {
		return nil
	}
	m := s.Replica().State
	rings, items := s.missingRings(m)
	if items == 0 || !s.updateRefusal(m) { // A flush or a reloaded key file takes effect at once.
		return nil
	}
	s.warnLog.Warn("write refused, because the seal key is wrong or missing", "problem",
		s.describeMissing(rings, items))
	return wire.Disconnected
}
