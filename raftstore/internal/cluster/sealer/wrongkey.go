package sealer

import (
	"slices"

	"github.com/distcache/distcache/raftstore/internal/state"
)

// Which of two nodes has the wrong key
//
// A node with the wrong key is not ready, so that clients avoid it and a rolling restart stops at it. If this node
// shares no key ring with a member that encrypts, the first of these rules that applies decides:
//
//  1. If a majority of the voters shares one of this node's rings, this node's key is right.
//  2. If a majority shares another ring, it is wrong.
//  3. It is wrong if that member can decrypt more of this node's items than this node can.

// WrongKey returns the reason why this node should not serve with its current key file, or "" if it may serve. m holds
// the node's data. certain is false while the reason is only a suspicion: the node cannot decrypt some of its items,
// but has not yet compared its key rings with those of the other members.
func (s *Sealer) WrongKey(m *state.Machine) (why string, certain bool) {
	if d := s.decided.Load(); d != nil && d.compared {
		return d.wrongKey, true
	}
	if rings, items := s.missingRings(m); items > 0 {
		return s.describeMissing(rings, items), false
	}
	return "", true
}

// wrongKey checks whether the node named self has the wrong key file. It returns a description of the mismatch, or ""
// if it finds none. own lists the node's key rings, and items counts the node's items per ring ID.
//
// The key file is right if a majority of the voters shares one of its rings. Otherwise it is wrong if a member with
// incompatible rings either has the majority's ring, or can decrypt more of the node's items than the node can.
func (v *memberKeys) wrongKey(self string, own ringSet, items map[string]int) string {
	if !v.seals || slices.ContainsFunc(own, func(r string) bool { return 2*(v.countWithRing(r, true)+1) > v.voters }) {
		return ""
	}
	readable := func(rings ringSet) (n int) {
		for _, r := range rings {
			n += items[idOf(r)]
		}
		return n
	}
	holder := v.majorityRingHolder(own)
	for _, m := range v.responded {
		if !own.compatible(m.rings) && (m.name == holder || readable(m.rings) > readable(own)) {
			return describeMismatch(m.name, m.rings, self, own)
		}
	}
	return ""
}

// itemsByRingID returns how many of the items in m are encrypted with each key ring.
func itemsByRingID(m *state.Machine) map[string]int {
	items := make(map[string]int)
	for ring, n := range m.ItemsByRing() {
		items[ring.String()] = n
	}
	return items
}
