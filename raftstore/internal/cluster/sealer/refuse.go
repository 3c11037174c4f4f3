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
//  3. Rule 1 never refuses deletions, flushes and restores, because they are the way out after the loss of a key.
//  4. The refusal of plaintext outlasts the encrypted items; see awaitkey.go.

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
	return hasRecords(m)
}

func hasRecords(m *state.Machine) bool {
	records, _ := m.Records()
	return records > 0
}

// updateRefusal tells CheckStore whether it may have to refuse writes.
func (s *Sealer) updateRefusal(m *state.Machine) {
	s.refusesData.Store(s.lacksDataKey(m) || s.keyState().IsMissing())
}

// CheckStore returns wire.Disconnected if ops would store data under a wrong or missing key file. It returns
// batch.ErrRetry if that depends on the other members' keys, which this node does not know yet.
func (s *Sealer) CheckStore(ops []entry.Op) error {
	if !s.refusesData.Load() || !slices.ContainsFunc(ops, storesData) {
		return nil
	}
	m := s.Replica().State // Look again, so that a flush or a reloaded key file takes effect at once.
	if !s.lacksDataKey(m) {
		if !s.keyState().IsMissing() {
			return nil
		}
		if seals, err := s.Seals(); seals || err != nil {
			return err
		}
	}
	s.warnLog.Warn("write refused, because the seal key is wrong or missing", "problem", s.describeLackOfKey(m))
	return wire.Disconnected
}

func storesData(op entry.Op) bool { return op.Stores() && op.Kind != entry.Stage }

// describeLackOfKey explains what a wrong or missing key file costs a node with the items in m, and how to fix that. It
// returns "" if the node has the keys that it needs.
func (s *Sealer) describeLackOfKey(m *state.Machine) string {
	rings, items := s.missingRings(m)
	if items == 0 {
		return s.describeAwaitedKey()
	}
	problem := s.describeMissing(rings, items)
	if s.lacksDataKey(m) || s.awaitsKey() {
		problem += "; until then, it refuses writes"
	}
	if !s.HasKey() && s.awaitsKey() {
		problem += "; " + howToEndEncryption
	}
	return problem
}
