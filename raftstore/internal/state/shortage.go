package state

import (
	"bytes"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// This file plans the evictions for a shortage of memory or disk space, in a store for which the operator has set no
// such limit. The invariants are:
//
//  1. The leader commits a shortage entry, which has a limit in its header and only Evict operations. Entries with
//     clients' writes do not have that limit, so Apply refuses nothing because of it.
//  2. Apply treats the entry like any other: it evicts TLS sessions down to a tenth of the limit, and then the named
//     records. So the entry needs no cluster level of its own.
//  3. The leader names only records of databases that are under a limit of the operator's, and are not kept.
//  4. The entry begins with an Evict operation that names nothing. That marker affects only warnings and hints.

// A Shortage describes a log entry that evicts because memory or disk space is short.
type Shortage struct {
	Limits entry.Header // Limits has only the limits of the entry.
	Ops    []entry.Op   // Ops is nil if nothing can be evicted.
	// Suffices is false if the entry cannot reach its limits, because too little may be evicted.
	Suffices bool
}

// NamesSameVictims reports whether s and other have the same limits, and name the same versions of the same records.
// It returns false if they name none, because TLS sessions are evicted without being named.
func (s Shortage) NamesSameVictims(other Shortage) bool {
	return s.Limits == other.Limits && len(s.victims()) > 0 && bytes.Equal(s.victims(), other.victims())
}

// victims returns the encoded names of the records that s evicts.
func (s Shortage) victims() []byte {
	if s.Ops == nil {
		return nil
	}
	return s.Ops[len(s.Ops)-1].Data
}

// ShortageOfMemory plans the next entry that reduces the footprint towards goal. If hasLimit is true, the operator has
// limited the whole cluster, and so every database that is not kept may lose keys.
func (m *Machine) ShortageOfMemory(goal int64, hasLimit bool) Shortage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var l ledger
	l.open(&m.c, entry.Header{}, nil)
	used, items := m.c.footprint(), l.counted().items
	if used <= goal || items == 0 {
		return Shortage{}
	}
	perItem := used / items
	surplus := min((used-goal+perItem-1)/perItem, maxDropsPerEntry)
	limit := limitThatEvicts(surplus, l.kept.items, l.others.items)
	return m.planShortage(entry.Header{Capacity: limit}, hasLimit)
}

// ShortageOfDisk plans the next entry that reduces the size of the data towards goal. It is for a cluster without a
// limit of the operator's.
func (m *Machine) ShortageOfDisk(goal int64) Shortage {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var l ledger
	l.open(&m.c, entry.Header{}, nil)
	surplus := l.counted().bytes - goal
	if surplus <= 0 {
		return Shortage{}
	}
	return m.planShortage(entry.Header{Bytes: limitThatEvicts(surplus, l.kept.bytes, l.others.bytes)}, false)
}

// limitThatEvicts returns a limit that the usage exceeds by surplus. The usage of kept databases counts only up to
// their share of a limit, so the other namespaces must exceed the rest; see ledger.counted.
func limitThatEvicts(surplus, kept, others int64) uint64 {
	left := others - surplus
	limitWithKeptShareFull := left * 100 / (100 - dblimit.KeptShare(100))
	return uint64(max(1, min(kept+left, limitWithKeptShareFull)))
}

// planShortage returns the shortage entry for the limits in h. The caller must hold the read lock.
func (m *Machine) planShortage(h entry.Header, hasLimit bool) Shortage {
	next := (*ledger).nextCacheVictim
	if hasLimit {
		next = (*ledger).nextVictim
	}
	var l ledger
	l.open(&m.c, h, nil)
	victims, _, more := m.chooseVictims(&l, next)
	if _, unnamed := (leaderEviction{m}).chooseUnnamed(&l); unnamed == 0 && victims == nil {
		return Shortage{}
	}
	return Shortage{Limits: h, Ops: []entry.Op{{Kind: entry.Evict}, {Kind: entry.Evict, Data: victims}},
		Suffices: more || !l.counted().minus(l.spareSessions()).exceeds(l.cluster)}
}

// nextCacheVictim is like nextVictim, but spares the databases that have no limit of their own. Of the others, the
// database with the most evictable data loses a record.
func (l *ledger) nextCacheVictim() (at Space, dim dimension, recycle, ok bool) {
	for s := range l.exceeded {
		if s.at != Sessions {
			continue // Ordinary entries evict for a database's own limit.
		}
		size := func(at Space) int64 {
			if l.isKept[at] || l.ownLimit[at] == limitAmount[int64](0, 0) {
				return 0
			}
			return l.evictable[at].in(s.dim)
		}
		largest, p := l.largestBy(size), l.pool(s)
		return largest, s.dim, false, size(largest) > 0 && p.HasSurplus()
	}
	return 0, 0, false, false
}

// isShortage reports whether ops, the encoded operations of a log entry, are those of a shortage entry.
func isShortage(ops []byte) bool {
	if len(ops) == 0 || entry.Kind(ops[0]) != entry.Evict {
		return false
	}
	var first entry.Op
	_, err := entry.NextOp(ops, &first)
	return err == nil && len(first.Data) == 0
}
