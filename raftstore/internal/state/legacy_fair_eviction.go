package state

import (
	"math"
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// fairEviction implements evictionRules for level.FairEviction only. A current cluster does not use it.
//
// It shares the capacity by max-min fairness. In addition to the invariants of share.go:
//
//  1. At the cluster's limit, the largest database loses records. They go in the order of their expiry times.
//  2. A write never evicts its own records, or records of their databases that expire later. If that leaves too little
//     room, the write is refused, unless another database is at least as large as the write's database would be. So a
//     large value fits beside a full cache, but a list that keeps growing stops at its share.
type fairEviction struct{ *Machine }

func (m fairEviction) evictSurplus(h entry.Header, maxItems int) {
	m.scratch.ledger.open(&m.c, h, nil)
	m.evictChosen(maxItems, func(l *ledger) (*space, ref) { return m.chooseVictim(l, m.c.seq) })
}

func (m fairEviction) admitSession(h entry.Header, size int) {
	m.scratch.ledger.openForSession(&m.c, h, size)
}

func (m fairEviction) evictAfter(_ entry.Header, w appliedWrite) {
	if w.admitted {
		m.evictChosen(math.MaxInt, func(l *ledger) (*space, ref) { return m.chooseVictim(l, w.newestBefore) })
	}
}

func (m fairEviction) hasSurplus(h entry.Header) bool {
	var l ledger
	l.open(&m.c, h, nil)
	_, victim := m.chooseVictim(&l, m.c.seq)
	return victim != 0
}

func (m fairEviction) admit(h entry.Header, n *demand) bool {
	var before [firstPages]amount
	keptFit := m.scratch.ledger.openForWrite(&m.c, h, n, &before)
	if keptFit && m.canMakeRoom(m.scratch.ledger, n) {
		return true
	}
	m.noteRefusal(n, keptFit, func(Space) refusal { return refusal{kind: expiresTooSoon} })
	return false
}

// canMakeRoom reports whether invariant 2 allows the write n. It simulates the evictions on l, a copy of the ledger
// that includes the write.
func (m fairEviction) canMakeRoom(l ledger, n *demand) bool {
	l.remove(Sessions, l.spareSessions())
	var largestWritten, largestOther, allOthers amount // These ignore the kept databases.
	for _, at := range l.databases {
		isWritten := n.firstIn[at] != 0
		if isWritten && !l.isKept[at] {
			m.simulateEviction(&l, at, n)
		}
		used := l.used[at]
		switch {
		case used.exceeds(l.limit[at]):
			return false
		case l.isKept[at]:
		case isWritten:
			largestWritten = largestWritten.atLeast(used)
		default:
			largestOther = largestOther.atLeast(used)
			allOthers = allOthers.plus(used)
		}
	}
	lacking := l.counted().minus(l.goal)
	isFairInBytes := lacking.bytes <= 0 || largestOther.bytes >= largestWritten.bytes
	isFairInItems := lacking.items <= 0 || largestOther.items >= largestWritten.items
	return !lacking.exceeds(allOthers) && isFairInBytes && isFairInItems
}

// simulateEviction subtracts from l the records that the write n may evict from the database at, until the write fits.
// n.replaced must be sorted by compareRefs.
//
// The order of the records differs between replicas. That does not affect whether the write is admitted, because the
// loop ends early only if it has found enough room.
func (m fairEviction) simulateEviction(l *ledger, at Space, n *demand) {
	s := m.c.spaces[at]
	if s == nil || n.empties(s) {
		return
	}
	for r := range s.index.expiringBy(n.firstIn[at]) {
		if !l.mustShrink(at) && !l.counted().exceeds(l.goal) {
			return
		}
		_, replaced := slices.BinarySearchFunc(n.replaced, itemRef{s, r}, compareRefs)
		if !replaced && !m.c.exempt(s, r) {
			l.remove(at, oneItem(s.weight(r)))
		}
	}
}

// chooseVictim returns the item to evict next, but no record whose version is above newest. The ref is 0 if no limit in
// l is exceeded, or nothing may be evicted.
func (m fairEviction) chooseVictim(l *ledger, newest uint64) (in *space, victim ref) {
	for _, at := range l.databases {
		if l.mustShrink(at) {
			return m.c.spaces[at], m.firstToExpire(at, newest)
		}
	}
	dim, exceeded := firstExceeded(l.counted().minus(l.goal))
	if !exceeded {
		return nil, 0
	}
	if s, r := m.expiredOrSession(l, dim); r != 0 {
		return s, r
	}
	var largest int64
	for _, at := range l.databases {
		used := l.used[at].in(dim)
		if used <= largest || l.isKept[at] {
			continue
		}
		if r := m.firstToExpire(at, newest); r != 0 {
			in, victim = m.c.spaces[at], r
			largest = used
		}
	}
	return in, victim
}

// firstToExpire returns the client's record that expires first in the database at. It returns 0 if there is none, or if
// that record's version is above newest.
func (m fairEviction) firstToExpire(at Space, newest uint64) ref {
	s := m.c.spaces[at]
	r := s.index.firstExcept(0, func(r ref) bool { return m.c.exempt(s, r) })
	if r != 0 && versionOf(s.index.at(r).seq) > newest {
		return 0
	}
	return r
}
