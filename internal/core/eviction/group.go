package eviction

import (
	"math"
	"math/bits"

	"github.com/distcache/distcache/wire"
)

// A Group is a set of records of one database that compete with each other for space.
type Group uint8

// The groups of records. Those with a TTL are numbered from timed upwards, in the order of their TTLs.
//
// An octave is the range of TTLs from one power of two to the next, such as 1,024 to 2,047 s. It is divided into bands
// of equal width, such as 1,024 to 1,279 s. Each band is a group.
const (
	None    Group = iota // None is the group of everything that is not a client's record.
	Queues               // Queues holds the lists, sorted sets and streams without a TTL.
	Objects              // Objects holds the hashes and sets without a TTL.
	untimed              // untimed holds the strings without a TTL.
	timed
)

const (
	bands      = 4                  // bands is the number of groups per octave.
	octaves    = 28                 // octaves includes one for the TTL 0.
	maxSeconds = 1<<(octaves-1) - 1 // TTLs above maxSeconds, about four years, belong to the last group.

	Groups = timed + octaves*bands // Groups is the number of groups.
)

// NoTTL is the TTL of a record that never expires.
const NoTTL = math.MaxUint64

// GroupOf returns the group of a record that has the given type, and was written with a TTL of the given seconds.
func GroupOf(t wire.Type, seconds uint64) Group {
	switch {
	case seconds != NoTTL:
		return bandOf(min(seconds, maxSeconds))
	case t == wire.TypeString:
		return untimed
	case t == wire.TypeHash, t == wire.TypeSet:
		return Objects
	}
	return Queues
}

// bandOf returns the group of a TTL of at most maxSeconds.
func bandOf(seconds uint64) Group {
	if seconds == 0 {
		return timed
	}
	octave := bits.Len64(seconds)
	start := uint64(1) << (octave - 1) // An octave is as wide as its shortest TTL.
	band := (seconds - start) * bands / start
	return timed + Group(octave*bands) + Group(band)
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
	s.of[g] += n
	if g.Evictable() {
		s.evictable += n
	}
}

// Of returns the size of g.
func (s *Sizes) Of(g Group) int64 { return s.of[g] }

// Evictable returns the total size of the evictable groups.
func (s *Sizes) Evictable() int64 { return s.evictable }

// ofOctave returns the total size of the octave that starts with the group first.
func (s *Sizes) ofOctave(first Group) int64 {
	octave := (*[bands]int64)(s.of[first:])
	return octave[0] + octave[1] + octave[2] + octave[3]
}

// largest returns the range of evictable groups that must lose a record, given each group's number of records and their
// weight. That is normally one group: the largest band of the largest octave. Octaves are compared first, so that a
// cache whose TTLs vary a little still counts as one. If no octave has more than one record, the range has all groups.
//
// Strings without a TTL may be data that cannot be recomputed, so they go only if they outweigh all records with a TTL.
func largest(records, weights *Sizes) (first, last Group) {
	var most, total int64
	for octave := Groups - bands; octave >= timed; octave -= bands {
		n := records.ofOctave(octave)
		if n == 0 {
			continue
		}
		size := withoutOne(n, weights.ofOctave(octave))
		if size > most {
			first, most = octave, size
		}
		total += size
	}
	switch {
	case withoutOne(records.of[untimed], weights.of[untimed]) > total:
		return untimed, untimed
	case first == None:
		return untimed, Groups - 1
	}
	return largestBand(records, weights, first)
}

// largestBand is like largest within the octave that starts with the given group. It returns the whole octave if no
// band has more than one record.
func largestBand(records, weights *Sizes, octave Group) (first, last Group) {
	first, last = octave, octave+bands-1
	var most int64
	for g := octave; g < octave+bands; g++ {
		if size := withoutOne(records.of[g], weights.of[g]); size > most {
			first, last = g, g
			most = size
		}
	}
	return first, last
}

// withoutOne returns the weight of n records, less one average record. Groups are compared by this size, so that a
// single large record does not go first.
func withoutOne(n, weight int64) int64 {
	if n == 0 {
		return 0
	}
	return weight - weight/n
}
