package state

import (
	"math"
	"slices"

	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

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

func (m *Machine) surplus(h entry.Header, maxItems, maxBytes int) surplus {
	items, bytes := m.c.clientUsage()
	return surplus{excess(uint64(items), h.Capacity), excess(bytes, h.Bytes), maxItems, maxBytes,
		limitAmount(h.Capacity, h.Bytes)}
}

// Limited reports whether the last log entry applied since Open had a capacity limit.
func (m *Machine) Limited() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.limited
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
	return x.bytes > 0 && (x.maxItems > 0 || x.maxBytes > 0) || x.items > 0 && x.maxItems > 0
}

func (x *surplus) evicted(items int, bytes uint64) {
	x.items -= items
	x.bytes -= int(bytes)
	x.maxItems -= items
	x.maxBytes -= int(bytes)
}

// evict removes items until the store is within its limits, or until x allows no more removals in this pass. It removes
// expired items first, then sessions, then records. From level.FairEviction on, evictFairly replaces it.
func (m *Machine) evict(x surplus) {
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

// dropVictim removes item r of s to make room, and counts it as expired or as evicted.
func (m *Machine) dropVictim(s *space, r ref, why cause) {
	if m.expired(s, r) {
		m.drop(s, r, wire.Expired)
		m.countDropped(1, 0, 0)
		return
	}
	records := 0
	if s.at != Sessions {
		records = 1
		m.lost[s.at].note(s.index.at(r), why, m.c.limitOf(s.at), m.c.stamp)
	}
	m.drop(s, r, wire.Evicted)
	m.evicted[s.at]++
	m.countDropped(0, 1, records)
}

// A demand is the capacity required by a group of records that are stored atomically.
type demand struct {
	items, bytes int
	first        uint64    // first is the earliest expiry time among the records to be stored.
	replaced     []itemRef // existing records that the operation overwrites or deletes
	flushes      []Space   // databases that the operation empties
	emptied      []*space  // contents of those databases, and of their namespaces of pages

	growth   [firstPages]amount        // what each database gains, before replaced and flushed records are subtracted
	stored   [firstPages]storedRecords // the records that the operation stores in each database
	firstIn  [firstPages]uint64        // like first, for each database; 0 if the operation stores no record there
	consumes [firstPages]bool          // whether the operation takes elements from a collection of each database
	pages    []itemRef                 // existing pages that the operation overwrites or deletes

	trees   map[treeID]*treeChange // the trees whose roots or pages the operation writes
	touched int                    // total size in bytes of the values of the records that the operation touches
	freed   int                    // bytes of the pages that the operation removes, other than by a flush

	// internal is the number and size of the records to be stored that are for distcache's own use. Such records have
	// separate limits, so the other fields exclude them.
	internal internalkey.Usage
	rules    bool // whether the access rules or a database's limit are among those records, which lifts their limits
	// staging is the number and size of the roots of staged trees to be stored, plus the net growth of the pages of
	// staged trees. These have separate limits too.
	staging internalkey.Usage
}

// require adds the space that one record of the database at needs to the total n.
func (m *Machine) require(n *demand, at Space, key, value []byte, t wire.Type, expiry uint64) {
	if m.c.protects() && internalkey.Is(key) {
		n.internal.Add(1, len(key)+len(value))
		n.rules = n.rules || m.c.level >= level.Access && string(key) == internalkey.Access ||
			m.c.sharesFairly() && internalkey.IsLimit(key)
		return
	}
	if m.c.isStaging(key) {
		n.staging.Add(1, len(key)+len(value))
		return
	}
	n.items++
	n.bytes += len(key) + len(value)
	n.first = min(n.first, expiry)
	n.addRecord(at, groupOf(t, expiry, m.c.stamp), uint64(len(key)+len(value)), expiry)
}

// stages reports whether the operation that n describes adds to the staged trees.
func (n *demand) stages() bool { return n.staging.Records > 0 || n.staging.Bytes > 0 }

// An itemRef identifies an item in a namespace.
type itemRef struct {
	*space
	ref
}

// empties reports whether the operation that n describes deletes all items of s.
func (n *demand) empties(s *space) bool { return slices.Contains(n.emptied, s) }

// fits reports whether the new records described by n can be stored without being evicted at once. Eviction takes
// sessions first, and then records in expiry order. So only sessions, and records that expire no later than any new
// record, can make space. Internal records and staged trees have separate limits. See share.go for the rules from
// level.FairEviction on.
func (m *Machine) fits(h entry.Header, n *demand) bool {
	var x surplus
	if !m.c.sharesFairly() {
		x = m.surplus(h, 2*n.items, 2*n.bytes)
	}
	x.items += n.items
	x.bytes += n.bytes - n.freed
	internal, staging := n.internal, n.staging
	for _, s := range n.emptied {
		exempt, staged := m.c.exemptIn(s), m.c.stagingIn(s)
		if s != s.forest.pages {
			x.items -= s.index.len() - exempt.Records
		}
		x.bytes -= int(s.index.bytes) - exempt.Bytes
		staging.Add(-staged.Records, -staged.Bytes)
	}
	for _, old := range n.replaced {
		switch size := int(old.index.at(old.ref).bytes()); {
		case m.c.protected(old.space, old.ref):
			internal.Add(-1, -size)
		case m.c.exempt(old.space, old.ref):
			staging.Add(-1, -size)
		default:
			x.items--
			x.bytes -= size
		}
	}
	if n.internal.Records > 0 && !n.rules && !m.allowsInternal(internal) ||
		n.stages() && !m.allowsStaging(staging, h) {
		return false
	}
	if m.c.sharesFairly() {
		fits := m.fitsFairly(h, n)
		if !fits {
			m.noteRefusal(n)
		}
		return fits
	}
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
		if s != nil && !n.empties(s) {
			m.evictUntil(&x, s, n.first, replaced)
		}
	}
	return !x.remains()
}

// evictUntil simulates eviction from s to make space for new records; it removes nothing. x is how far the store is
// over its limits. evictUntil reduces x for each item that expires by the time first and is not about to be replaced.
func (m *Machine) evictUntil(x *surplus, s *space, first uint64, replaced map[itemRef]bool) {
	for r := range s.index.expiringBy(first) {
		if !x.remains() {
			return
		}
		if !m.c.exempt(s, r) && !replaced[itemRef{s, r}] {
			x.evicted(1, s.weight(r))
		}
	}
}

func (m *Machine) countDropped(expired, evicted, records int) {
	if m.opts.Dropped != nil && expired+evicted > 0 {
		m.opts.Dropped(expired, evicted, records)
	}
}
