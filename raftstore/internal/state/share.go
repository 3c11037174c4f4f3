package state

import (
	"cmp"
	"math"
	"slices"

	"github.com/distcache/distcache/internal/base/dblimit"
	"github.com/distcache/distcache/internal/core/eviction"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// This file implements eviction from level.FairEviction on, which shares the capacity by max-min fairness. The
// invariants are:
//
//  1. A database that exceeds its own limit loses its own keys. Within a namespace, items go in expiry order.
//  2. At the cluster's limit, expired items go first, then sessions while they use more than a tenth of the limit, and
//     then keys of the database that uses the most of that limit.
//  3. A kept database loses nothing. The kept databases together may grow to dblimit.KeptShare of the cluster's limit,
//     and count towards that limit with no more than that share. So there is always room for the other namespaces.
//  4. A write makes room only for its net growth, so a write that shrinks is never refused. Any other surplus, as after
//     a limit is lowered, is evicted at the start of each log entry, up to maxDropsPerEntry items at a time.
//  5. A write never evicts its own records, or records of their databases that expire later. If that leaves too little
//     room, the write is refused, unless another database is at least as large as the write's database would be. So a
//     large value fits beside a full cache, but a list that keeps growing stops at its share.
//  6. A consumer must add data to work off a queue, such as a lock or a stream's pending entries. So a write that takes
//     elements from a collection of a kept database may exceed the limits of invariants 1 and 3 by a tenth.
//
// From level.NamedVictims on, package eviction replaces invariant 5 and the choice among records; see victims.go.

// An amount is a size and a number of items.
type amount struct{ bytes, items int64 }

func oneItem(bytes uint64) amount { return amount{int64(bytes), 1} }

// limitAmount converts limits, for which 0 means no limit, to an amount.
func limitAmount[N int64 | uint64](items, bytes N) amount {
	// Subtracting 1 turns 0 into the largest number.
	return amount{int64(min(uint64(bytes)-1, math.MaxInt64-1) + 1), int64(min(uint64(items)-1, math.MaxInt64-1) + 1)}
}

func (a amount) plus(b amount) amount    { return amount{a.bytes + b.bytes, a.items + b.items} }
func (a amount) minus(b amount) amount   { return amount{a.bytes - b.bytes, a.items - b.items} }
func (a amount) atLeast(b amount) amount { return amount{max(a.bytes, b.bytes), max(a.items, b.items)} }
func (a amount) exceeds(b amount) bool   { return a.bytes > b.bytes || a.items > b.items }

// withMargin returns the limit a, raised by a tenth without overflowing.
func (a amount) withMargin() amount { return a.plus(amount{a.bytes / 10, a.items / 10}).atLeast(a) }

// A ledger holds the usage and the limits of the namespaces of sessions and records, and of the whole cluster.
type ledger struct {
	// databases lists the databases that exist or are being written. The arrays are valid only for those and Sessions.
	databases   []Space
	used, limit [firstPages]amount
	isKept      [firstPages]bool
	// kept is the usage of the kept databases, and others is the usage of all other namespaces.
	kept, others amount
	// cluster is the cluster's limit, and keptShare is the part of it that the kept databases may use.
	cluster, keptShare amount
	goal               amount // the usage to which eviction brings the cluster; see tolerateSurplus

	// The remaining fields are for package eviction; see pools.go.
	ownLimit   [firstPages]amount // like limit, but never raised
	evictable  [firstPages]amount // the part of used that is evictable
	recyclable [firstPages]bool
	usages     [wire.Databases]eviction.Usage
}

// open fills l with the current usage in c, given the cluster's limits in h. n describes the write, or is nil.
func (l *ledger) open(c *contents, h entry.Header, n *demand) {
	l.databases, l.kept, l.cluster = l.databases[:0], amount{}, limitAmount(h.Capacity, h.Bytes)
	l.goal, l.keptShare = l.cluster, amount{dblimit.KeptShare(l.cluster.bytes), dblimit.KeptShare(l.cluster.items)}
	sessions := c.spaces[Sessions].index
	l.used[Sessions] = amount{int64(sessions.bytes), int64(sessions.len())}
	l.others = l.used[Sessions]
	for at := Records; at < firstPages; at++ {
		s := c.spaces[at]
		if s == nil && (n == nil || n.growth[at] == amount{}) {
			continue
		}
		own := c.limitOf(at)
		l.databases = append(l.databases, at)
		l.used[at], l.limit[at], l.isKept[at] = amount{}, limitAmount(own.MaxKeys, own.MaxBytes), own.Keep
		l.ownLimit[at], l.evictable[at], l.recyclable[at] = l.limit[at], amount{}, false
		if s != nil {
			l.evictable[at] = amount{s.index.groupBytes.Evictable() + s.forest.groupBytes.Evictable(),
				s.index.uses.Records().Evictable()}
			l.recyclable[at] = s.index.uses.Recyclable()
			exempt, bytes := c.exemptIn(s), s.index.bytes
			if pages := s.forest.pages; pages != nil {
				bytes += pages.index.bytes - uint64(c.stagingIn(pages).Bytes)
			}
			l.add(at, amount{int64(bytes) - int64(exempt.Bytes), int64(s.index.len() - exempt.Records)})
		}
	}
}

// add adds n, which may be negative, to the usage of the namespace at.
func (l *ledger) add(at Space, n amount) {
	if l.used[at] = l.used[at].plus(n); l.isKept[at] {
		l.kept = l.kept.plus(n)
	} else {
		l.others = l.others.plus(n)
	}
}

// counted returns the usage that counts towards the cluster's limit.
func (l *ledger) counted() amount {
	return l.others.plus(amount{min(l.kept.bytes, l.keptShare.bytes), min(l.kept.items, l.keptShare.items)})
}

// tolerateSurplus raises each limit that is already exceeded to the current usage, so that only growth exceeds it.
func (l *ledger) tolerateSurplus() {
	l.goal = l.cluster.atLeast(l.counted())
	for _, at := range l.databases {
		l.limit[at] = l.limit[at].atLeast(l.used[at])
	}
}

// addRecord adds a record of the database at, with the given group, size and expiry time, to n.
func (n *demand) addRecord(at Space, g eviction.Group, size, expiry uint64) {
	n.stored[at].add(g, oneItem(size))
	n.growth[at], n.firstIn[at] = n.growth[at].plus(oneItem(size)), min(cmp.Or(n.firstIn[at], never), expiry)
}

// fitsFairly is fits for the clients' records. n.replaced must be sorted by compareRefs. fitsFairly leaves the usage
// after the write in m.ledger, for evictFairly.
func (m *Machine) fitsFairly(h entry.Header, n *demand) bool {
	after := &m.ledger
	after.open(&m.c, h, n)
	maxKept := after.keptShare
	for _, at := range after.databases {
		if n.consumes[at] && after.isKept[at] {
			after.limit[at], maxKept = after.limit[at].withMargin(), after.keptShare.withMargin()
		}
	}
	after.tolerateSurplus()
	maxKept = maxKept.atLeast(after.kept)
	before := after.used
	for _, at := range n.flushes {
		after.add(at, amount{}.minus(after.used[at]))
	}
	for _, old := range n.replaced {
		if !m.c.exempt(old.space, old.ref) {
			after.add(old.at, amount{}.minus(oneItem(old.index.at(old.ref).bytes())))
		}
	}
	for _, at := range after.databases {
		after.add(at, n.growth[at])
	}
	if m.c.namesVictims() {
		return !after.kept.exceeds(maxKept) && after.admits(n, &before)
	}
	// Simulate the evictions on a copy. Each walk below is complete unless it has found enough room, so the result does
	// not depend on the order of the walk, which differs between replicas.
	l := *after
	l.add(Sessions, amount{}.minus(l.spareSessions()))
	var floor, largest, rest amount // the largest written database, the largest other database, and all the others
	for _, at := range l.databases {
		if s := m.c.spaces[at]; n.firstIn[at] != 0 && !l.isKept[at] && s != nil && !n.empties(s) {
			for r := range s.index.expiringBy(n.firstIn[at]) {
				if !l.used[at].exceeds(l.limit[at]) && !l.counted().exceeds(l.goal) {
					break
				}
				if _, replaced := slices.BinarySearchFunc(n.replaced, itemRef{s, r}, compareRefs); !replaced &&
					!m.c.exempt(s, r) {
					l.add(at, amount{}.minus(oneItem(s.weight(r))))
				}
			}
		}
		switch used := l.used[at]; {
		case used.exceeds(l.limit[at]):
			return false
		case l.isKept[at]:
		case n.firstIn[at] != 0:
			floor = floor.atLeast(used)
		default:
			largest, rest = largest.atLeast(used), rest.plus(used)
		}
	}
	lacking := l.counted().minus(l.goal)
	return !l.kept.exceeds(maxKept) && !lacking.exceeds(rest) &&
		(lacking.bytes <= 0 || largest.bytes >= floor.bytes) && (lacking.items <= 0 || largest.items >= floor.items)
}

// consumes reports whether p, which overwrites or deletes record r of s, takes elements from a collection or delivers
// the entries of a stream. The flags of a stream without pages hold the size of its pending entries. Removals from
// a tree that do not set p.Drains, such as LMOVE, are detected by settleTrees.
func consumes(p *entry.Part, s *space, r ref) bool {
	old := s.index.at(r).decoded()
	if p.Tree != 0 {
		return p.Drains
	}
	return old.Type != wire.TypeString && uint64(len(p.Key)+len(p.Value)) < s.weight(r) ||
		old.Type == wire.TypeStream && p.Type == wire.TypeStream && p.Flags > old.Flags
}

// spareSessions returns the amount by which the sessions exceed their tenth of the cluster's limit.
func (l *ledger) spareSessions() amount {
	share := amount{dblimit.SessionShare(l.cluster.bytes), dblimit.SessionShare(l.cluster.items)}
	return l.used[Sessions].minus(share).atLeast(amount{})
}

// evictFairly evicts up to most items, until the usage in m.ledger is within its limits. It spares the records whose
// version is above newest.
func (m *Machine) evictFairly(most int, newest uint64) {
	for ; most > 0; most-- {
		s, r := m.chooseVictim(&m.ledger, newest)
		if r == 0 {
			return
		}
		why := m.ledger.firstCause(s.at)
		if !m.c.exempt(s, r) {
			m.ledger.subtract(s, r)
		}
		m.dropVictim(s, r, why)
	}
}

// chooseVictim returns the item to evict next. The ref is 0 if no limit in l is exceeded, or nothing may be evicted.
// From level.NamedVictims on, it returns only sessions and expired items.
func (m *Machine) chooseVictim(l *ledger, newest uint64) (in *space, victim ref) {
	first := func(at Space) ref {
		s := m.c.spaces[at]
		r := s.index.firstExcept(0, func(r ref) bool { return m.c.exempt(s, r) })
		if r != 0 && versionOf(s.index.at(r).seq) > newest {
			return 0
		}
		return r
	}
	over := l.counted().minus(l.goal)
	for _, at := range l.databases {
		if !l.used[at].exceeds(l.limit[at]) || l.isKept[at] {
			continue
		}
		if !m.c.namesVictims() {
			return m.c.spaces[at], first(at)
		}
		over = over.minus(l.ownSurplus(at)) // No session has to go for what the leader is about to evict.
	}
	if !over.exceeds(amount{}) {
		return nil, 0
	}
	// exceeded returns the part of a whose limit is exceeded. Bytes come first, because they free an item too.
	exceeded := func(a amount) int64 {
		if over.bytes > 0 {
			return a.bytes
		}
		return a.items
	}
	if s, r := m.c.next(); r != 0 && m.expired(s, r) {
		return s, r
	}
	if s := m.c.spaces[Sessions]; exceeded(l.spareSessions()) > 0 {
		return s, s.index.next()
	}
	if m.c.namesVictims() {
		return nil, 0
	}
	var most int64
	for _, at := range l.databases {
		if used := exceeded(l.used[at]); used > most && !l.isKept[at] {
			if r := first(at); r != 0 {
				in, victim, most = m.c.spaces[at], r, used
			}
		}
	}
	return in, victim
}

func compareRefs(a, b itemRef) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.ref, b.ref)) }

// hasDuplicates sorts items, and reports whether an item occurs twice.
func hasDuplicates(items []itemRef) bool {
	slices.SortFunc(items, compareRefs)
	return len(slices.Compact(items)) < len(items)
}
