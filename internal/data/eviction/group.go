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

// appendContenders appends to dst the evictable groups of which one must lose a record, given each group's number of
// records and their weight. That is normally one group: the largest band of the largest octave. Octaves are compared
// first, so that a cache whose TTLs vary a little still counts as one. If no octave has more than one record, all
// groups contend.
//
// Strings without a TTL may be data that cannot be recomputed, so they go only if they outweigh all records with a TTL.
func appendContenders(dst []Group, records, weights *Sizes) []Group {
	var most, total int64
	largest := None
	for octave := Groups - bands; octave >= timed; octave -= bands {
		n := records.ofOctave(octave)
		if n == 0 {
			continue
		}
		size := withoutOne(n, weights.ofOctave(octave))
		if size > most {
			largest, most = octave, size
		}
		total += size
	}
	switch {
	case withoutOne(records.of[untimed], weights.of[untimed]) > total:
		return append(dst, untimed)
	case largest == None:
		return records.appendUsed(dst, untimed, Groups)
	}
	return appendBands(dst, records, weights, largest)
}

// smallBandShare is the divisor for the part of an octave up to which a band never contends with a larger band.
const smallBandShare = 10

// appendBands appends to dst the largest band of the octave that starts with the given group, and the bands with
// shorter TTLs, unless they are small. Otherwise logins that outnumber a cache would go ahead of its unused keys. If no
// band has more than one record, all bands contend.
func appendBands(dst []Group, records, weights *Sizes, octave Group) []Group {
	size := func(g Group) int64 { return withoutOne(records.of[g], weights.of[g]) }
	largest := octave
	for g := octave + 1; g < octave+bands; g++ {
		if size(g) > size(largest) {
			largest = g
		}
	}
	if size(largest) == 0 {
		return records.appendUsed(dst, octave, octave+bands)
	}
	for g := octave; g < largest; g++ {
		if size(g) > weights.ofOctave(octave)/smallBandShare {
			dst = append(dst, g)
		}
	}
	return append(dst, largest)
}

// appendUsed appends to dst the groups that are not empty, from first up to but excluding end.
func (s *Sizes) appendUsed(dst []Group, first, end Group) []Group {
	for g := first; g < end; g++ {
		if s.of[g] > 0 {
			dst = append(dst, g)
		}
	}
	return dst
}

// withoutOne returns the weight of n records, less one average record. Groups are compared by this size, so that a
// single large record does not go first.
func withoutOne(n, weight int64) int64 {
	if n == 0 {
		return 0
	}
	return weight - weight/n
}
