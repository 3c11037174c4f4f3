package state

import (
	"math"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// expiryEviction implements evictionRules for the levels below level.FairEviction. A current cluster does not use it.
//
// All databases share one limit. Expired items go first, then sessions, and then records in the order of their expiry
// times. A write is refused if its own records would be the next to go.
type expiryEviction struct{ *Machine }

func (m expiryEviction) evictSurplus(h entry.Header, maxItems int) {
	m.evict(m.surplus(h, maxItems, 0))
}

func (m expiryEviction) admitSession(entry.Header, int) {}

// evictAfter evicts up to twice as much as w has added, so that a store far above its limits shrinks over time.
func (m expiryEviction) evictAfter(h entry.Header, w appliedWrite) {
	m.evict(m.surplus(h, 2*w.items, 2*w.bytes))
}

// hasSurplus uses the test of the next level, which is equivalent while no database has a limit of its own.
func (m expiryEviction) hasSurplus(h entry.Header) bool { return fairEviction(m).hasSurplus(h) }

// admit simulates the eviction that would follow the write. Only sessions, and records that expire no later than any
// new record, can make room.
func (m expiryEviction) admit(h entry.Header, n *demand) bool {
	x := m.surplusAfter(h, n)
	sessions := m.c.spaces[Sessions].index
	x.evicted(sessions.len(), sessions.bytes)
	if !x.remains() {
		return true
	}
	replaced := make(map[itemRef]bool, len(n.replaced))
	for _, old := range n.replaced {
		replaced[old] = true
	}
	for _, s := range m.c.spaces[Records:firstPages] {
		if s == nil || n.empties(s) {
			continue
		}
		for r := range s.index.expiringBy(n.first) {
			if !x.remains() {
				return true
			}
			if !m.c.exempt(s, r) && !replaced[itemRef{s, r}] {
				x.evicted(1, s.weight(r))
			}
		}
	}
	return !x.remains()
}

// surplusAfter returns the surplus that the write n would leave if nothing were evicted.
func (m expiryEviction) surplusAfter(h entry.Header, n *demand) surplus {
	x := m.surplus(h, 2*n.items, 2*n.bytes)
	x.items += n.items
	x.bytes += n.bytes - n.freed
	for _, s := range n.emptied {
		exempt := m.c.exemptIn(s)
		if s != s.forest.pages {
			x.items -= s.index.len() - exempt.Records
		}
		x.bytes -= int(s.index.bytes) - exempt.Bytes
	}
	for _, old := range n.replaced {
		if !m.c.exempt(old.space, old.ref) {
			x.items--
			x.bytes -= int(old.index.at(old.ref).bytes())
		}
	}
	return x
}

// A surplus is the amount by which the store exceeds its item and byte limits, together with a cap on how much one
// eviction pass may remove.
type surplus struct {
	// items and bytes are how far the store is above its item limit and its byte limit. A negative value means below
	// the limit.
	items, bytes int
	// maxItems and maxBytes are how many more items and bytes this round of eviction may remove. If the store is over
	// its byte limit, the round may continue until both allowances are used up.
	maxItems, maxBytes int
	limit              amount // limit is the cluster's limit.
}

func (m expiryEviction) surplus(h entry.Header, maxItems, maxBytes int) surplus {
	items, bytes := m.c.clientUsage()
	return surplus{excess(uint64(items), h.Capacity), excess(bytes, h.Bytes), maxItems, maxBytes,
		limitAmount(h.Capacity, h.Bytes)}
}

// excess returns n minus limit. A limit of 0 means no limit, and gives a negative result.
func excess(n, limit uint64) int {
	if limit == 0 || limit > math.MaxInt {
		limit = math.MaxInt
	}
	return int(n) - int(limit)
}

// remains reports whether eviction should continue: the store is still over a limit, and this round has not yet removed
// as much as it may.
func (x *surplus) remains() bool {
	mustFreeBytes := x.bytes > 0 && (x.maxItems > 0 || x.maxBytes > 0)
	mustFreeItems := x.items > 0 && x.maxItems > 0
	return mustFreeBytes || mustFreeItems
}

func (x *surplus) evicted(items int, bytes uint64) {
	x.items -= items
	x.bytes -= int(bytes)
	x.maxItems -= items
	x.maxBytes -= int(bytes)
}

// evict removes items until the store is within its limits, or until x allows no more removals in this pass.
func (m expiryEviction) evict(x surplus) {
	for x.remains() {
		s, r := m.c.next()
		if !m.expired(s, r) {
			s, r = m.c.evictionCandidate()
		}
		why := cause{dim: byItems, limit: x.limit.items}
		if x.bytes > 0 {
			why = cause{dim: byBytes, limit: x.limit.bytes}
		}
		// Count only clients' items as freed capacity, because the others do not count towards the limits.
		if !m.c.exempt(s, r) {
			x.evicted(1, s.weight(r))
		}
		m.dropVictim(s, r, why)
	}
}

// evictionCandidate returns the item to evict next: the session that expires first or, if there are no sessions, the
// record that expires first. Sessions go first because losing one costs only a TLS handshake, whereas a record may be a
// lock that a client relies on.
func (c *contents) evictionCandidate() (in *space, r ref) {
	s := &c.spaces
	if r := s[Sessions].index.next(); r != 0 {
		return s[Sessions], r
	}
	return first(s[Records:firstPages], func(in *space) ref {
		return in.index.firstExcept(0, func(r ref) bool { return c.exempt(in, r) })
	})
}
