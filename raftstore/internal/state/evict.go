package state

import (
	"math"
	"slices"

	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A surplus is by how much the limits of an entry are exceeded, and how much of that is evicted at once.
type surplus struct {
	items, bytes       int // less than 0: there is room
	maxItems, maxBytes int // to evict, whichever is reached later
}

func (m *Machine) surplus(h entry.Header, maxItems, maxBytes int) surplus {
	items, bytes := m.c.clientUsage()
	return surplus{excess(uint64(items), h.Capacity), excess(bytes, h.Bytes), maxItems, maxBytes}
}

// beyond is by how much n is over a limit; 0 is no limit.
func excess(n, limit uint64) int {
	if limit == 0 || limit > math.MaxInt {
		limit = math.MaxInt
	}
	return int(n) - int(limit)
}

// left tells whether something is still to be evicted.
func (x *surplus) remains() bool {
	return x.bytes > 0 && (x.maxItems > 0 || x.maxBytes > 0) || x.items > 0 && x.maxItems > 0
}

func (x *surplus) evicted(items int, bytes uint64) {
	x.items -= items
	x.bytes -= int(bytes)
	x.maxItems -= items
	x.maxBytes -= int(bytes)
}

// evict drops the items that are worth least.
func (m *Machine) evict(x surplus) {
	var expired, evicted, records int
	for x.remains() {
		s, r := m.c.next()
		if m.expired(s, r) {
			expired++
		} else {
			evicted++
			s, r = m.c.evictionCandidate()
			if s != m.c.spaces[Sessions] {
				records++
			}
		}
		if !m.c.protected(s, r) { // an expired internal record makes no room
			x.evicted(1, s.index.at(r).bytes())
		}
		m.drop(s, r)
	}
	m.countDropped(expired, evicted, records)
}

// A need is the room that records take which are to be stored together.
type demand struct {
	items, bytes int
	first        uint64    // when the first of them expires
	replaced     []itemRef // what goes: records that are replaced or deleted

	internal internalkey.Usage // the protected records, which items, bytes and first leave out
}

// require adds the room that one record needs to n.
func (m *Machine) require(n *demand, key, value []byte, expiry uint64) {
	if m.c.protects() && internalkey.Is(key) {
		n.internal.Add(1, len(key)+len(value))
		return
	}
	n.items++
	n.bytes += len(key) + len(value)
	n.first = min(n.first, expiry)
}

// A held is an item in its space. Without a ref, it is all that the space has.
type itemRef struct {
	*space
	ref
}

// empties tells whether all that a space has goes.
func (n *demand) empties(s *space) bool { return slices.Contains(n.replaced, itemRef{s, 0}) }

// hasRoom tells whether records would stay: whether the sessions, and the records that expire before the first of them,
// are enough to evict. Internal records must fit into their own limits instead.
func (m *Machine) fits(h entry.Header, n *demand) bool {
	sessions := m.c.spaces[Sessions].index
	x := m.surplus(h, 2*n.items, 2*n.bytes)
	x.items += n.items
	x.bytes += n.bytes
	growth := n.internal
	for _, old := range n.replaced {
		switch {
		case old.ref == 0:
			protected := m.c.protectedIn(old.space)
			x.items -= old.index.len() - protected.Records
			x.bytes -= int(old.index.bytes) - protected.Bytes
		case m.c.protected(old.space, old.ref):
			growth.Add(-1, -int(old.index.at(old.ref).bytes()))
		default:
			x.items--
			x.bytes -= int(old.index.at(old.ref).bytes())
		}
	}
	if n.internal.Records > 0 && !m.c.protectedUsage().Allows(growth) {
		return false
	}
	x.evicted(sessions.len(), sessions.bytes)
	for _, s := range m.c.spaces[Records:] {
		if !x.remains() {
			return true
		}
		if s != nil && !n.empties(s) {
			m.evictUntil(&x, s, n)
		}
	}
	return !x.remains()
}

// evictUntil counts what can be evicted from a space before the records of n.
func (m *Machine) evictUntil(x *surplus, s *space, n *demand) {
	for r := range s.index.expiringBy(n.first) {
		if !x.remains() {
			return
		}
		if !m.c.protected(s, r) && !slices.Contains(n.replaced, itemRef{s, r}) {
			x.evicted(1, s.index.at(r).bytes())
		}
	}
}

func (m *Machine) countDropped(expired, evicted, records int) {
	if m.opts.Dropped != nil && expired+evicted > 0 {
		m.opts.Dropped(expired, evicted, records)
	}
}
