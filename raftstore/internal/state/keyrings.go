package state

import (
	"slices"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
)

// ringNumbers gives the rings of keys with which items are sealed a number from 1 on, so that the index needs a byte
// for each item. 0 is for what is in the clear.
type ringNumbers []seal.RingID

// otherRings is the number that all further rings share. A key file has 8 at most.
const otherRings = 255

func (r *ringNumbers) of(x item) uint8 {
	if !x.sealed {
		return 0
	}
	id, _ := seal.RingOf(x.data) // no key opens what is malformed
	if n := r.find(id); n > 0 {
		return n
	}
	if len(*r) == otherRings-1 {
		return otherRings
	}
	*r = append(*r, id)
	return uint8(len(*r))
}

// find is 0 for a ring that has no number.
func (r *ringNumbers) find(id seal.RingID) uint8 { return uint8(slices.Index(*r, id) + 1) }

// OtherRings is how many sessions and records are sealed with other rings than this one.
func (m *Machine) OtherRings(ring seal.RingID) (sessions, records int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for at, s := range m.c.spaces.all {
		n := 0
		for i, items := range s.sealedBy {
			if i > 0 && uint8(i) != m.c.rings.find(ring) {
				n += items
			}
		}
		if at == Sessions {
			sessions += n
		} else {
			records += n
		}
	}
	return sessions, records
}

// SealedRecords is the size of the keys and values of all records when those in the clear are sealed, too.
func (m *Machine) SealedRecords() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	sessions := m.c.spaces[Sessions]
	return m.c.bytes() - sessions.index.bytes + uint64(m.c.plain()-sessions.sealedBy[0])*seal.Overhead
}

// What NotSealedWith gives at once.
const (
	resealBatchRecords = 32
	resealBatchBytes   = 256 << 10 // or one record that is larger
)

// NotSealedWith names some records that are sealed with other rings than this one, or in the clear if plain is set,
// from a place on. The next call goes on from next, which is 0 at the end.
func (m *Machine) NotSealedWith(ring seal.RingID, plain bool, from uint64) (names []Name, next uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var done [256]bool // by the numbers of rings
	done[m.c.rings.find(ring)] = true
	done[0] = !plain
	at, r := max(Records, Space(from>>32)), ref(from)
	for ; int(at) < len(m.c.spaces); at, r = at+1, 0 {
		if s := m.c.spaces[at]; s != nil && s.hasOthers(&done) {
			if names, r = s.others(at, &done, r+1); r != 0 {
				return names, uint64(at)<<32 | uint64(r)
			}
			if len(names) > 0 {
				break
			}
		}
	}
	if int(at)+1 >= len(m.c.spaces) {
		return names, 0
	}
	return names, uint64(at+1) << 32
}

// hasOthers tells whether there are items with other numbers of rings than those in done.
func (s *space) hasOthers(done *[256]bool) bool {
	left := s.index.len()
	for i, n := range s.sealedBy {
		if done[i] {
			left -= n
		}
	}
	return left > 0
}

// others names some of these, from an entry of the index on. last is the entry from behind which others are to be
// looked for, 0 at the end.
func (s *space) others(at Space, done *[256]bool, r ref) (names []Name, last ref) {
	size := 0
	for end := min(r+chunkSize, s.index.used+1); r < end && len(names) < resealBatchRecords && size < resealBatchBytes; r++ {
		if x := s.index.at(r); x.seq != 0 && !done[x.ring] {
			names = append(names, Name{at, s.index.appendID(nil, r)})
			size += int(x.size)
		}
	}
	if r > s.index.used {
		return names, 0
	}
	return names, r - 1
}
