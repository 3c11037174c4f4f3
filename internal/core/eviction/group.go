package eviction

import (
	"math"
	"math/bits"

	"github.com/distcache/distcache/wire"
)

// A Group is a set of records of one database that compete with each other for space.
type Group uint8

// The groups of records. Those with a TTL are numbered from timed upwards.
const (
	None    Group = iota // None is the group of everything that is not a client's record.
	Queues               // Queues holds the lists, sorted sets and streams without a TTL.
	Objects              // Objects holds the hashes and sets without a TTL.
	untimed              // untimed holds the strings without a TTL.
	timed

	Groups = 32 // Groups is the number of groups.
)

// NoTTL is the TTL of a record that never expires.
const NoTTL = math.MaxUint64

// GroupOf returns the group of a record that has the given type, and was written with a TTL of the given seconds.
func GroupOf(t wire.Type, seconds uint64) Group {
	switch {
	case seconds != NoTTL:
		return min(timed+Group(bits.Len64(seconds)), Groups-1)
	case t == wire.TypeString:
		return untimed
	case t == wire.TypeHash, t == wire.TypeSet:
		return Objects
	}
	return Queues
}

// Evictable reports whether the records of g may be evicted for any other record.
func (g Group) Evictable() bool { return g >= untimed }

// Sizes holds a number of records or bytes for each group.
type Sizes struct {
	of        [Groups]int64
	evictable int64
}

// Add adds n, which may be negative, to the size of g.
func (s *Sizes) Add(g Group, n int64) {
	if s.of[g] += n; g.Evictable() {
		s.evictable += n
	}
}

// Of returns the size of g.
func (s *Sizes) Of(g Group) int64 { return s.of[g] }

// Evictable returns the total size of the evictable groups.
func (s *Sizes) Evictable() int64 { return s.evictable }

// largest returns the evictable group that must lose a record, given each group's number of records and their weight.
// It returns None if no group has more than one record.
//
// A group's size leaves out one average record, so that a single large record does not go first. Strings without a TTL
// may be data that cannot be recomputed, so they go only if they outweigh all records with a TTL.
func largest(records, weights *Sizes) (found Group) {
	var most, total int64
	for g := Group(Groups - 1); g.Evictable(); g-- {
		n := records.of[g]
		if n == 0 {
			continue
		}
		size := weights.of[g] - weights.of[g]/n
		if size > most && (g != untimed || size > total) {
			found, most = g, size
		}
		total += size
	}
	return found
}
