package collection

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/distcache/distcache/wire"
)

// A Source is an input set for [Union], [Intersect] or [Subtract]. The scores of its members are multiplied by Weight.
// Members of an unsorted set have the score 1.
type Source struct {
	Collection
	Weight float64
}

// members returns an iterator over the set's members, with their scores multiplied by the weight. Such a score may be
// NaN.
func (s *Source) members() iter.Seq[Element] {
	return func(yield func(Element) bool) {
		for _, e := range s.All() {
			if !yield(s.weighted(e)) {
				return
			}
		}
	}
}

func (s *Source) weighted(e Element) Element {
	if s.kind != wire.TypeSortedSet {
		e.Score = 1
	}
	e.Score *= s.Weight
	return e
}

// IsProbed reports whether [Intersect] and [Subtract] look up the members of the set other in s, instead of reading all
// of s. They do so if s is paged and much larger.
func (s *Source) IsProbed(other *Source) bool { return s.paged != nil && other.n < s.n/16 }

// membersIn is like members, but may omit members that are not in the set other.
func (s *Source) membersIn(other *Source) iter.Seq[Element] {
	if !s.IsProbed(other) {
		return s.members()
	}
	return func(yield func(Element) bool) {
		slots := make([]Slot, other.n)
		for i, e := range other.All() {
			slots[i].Key = e.Key
		}
		s.paged.lookUp(slots)
		for i := range slots {
			if slots[i].Has && !yield(s.weighted(slots[i].Element)) {
				return
			}
		}
	}
}

// nanToZero returns score, or 0 if score is NaN. NaN results from multiplying zero by infinity or from adding opposite
// infinities.
func nanToZero(score float64) float64 {
	if math.IsNaN(score) {
		return 0
	}
	return score
}

// Sum returns a+b, or 0 if the sum is NaN. It is an aggregate function for [Union] and [Intersect].
func Sum(a, b float64) float64 { return nanToZero(a + b) }

// Min returns the smaller of a and b, or a if b is NaN. It is an aggregate function for [Union] and [Intersect].
func Min(a, b float64) float64 {
	if b < a {
		return b
	}
	return a
}

// Max is like [Min], but returns the larger score.
func Max(a, b float64) float64 { return -Min(-a, -b) }

// Union returns the members that occur in any of the sets. aggregate combines the scores of a member that occurs in
// several sets.
func Union(sets []Source, aggregate func(a, b float64) float64) []Element {
	largest := 0
	for i := range sets {
		largest = max(largest, sets[i].Len())
	}
	all, places := make([]Element, 0, largest), make(map[string]int)
	for i := range sets {
		for e := range sets[i].members() {
			e.Score = nanToZero(e.Score)
			if at, twice := places[string(e.Key)]; twice {
				all[at].Score = aggregate(all[at].Score, e.Score)
				continue
			}
			// Remember the member's position, in case a later set contains the same member. This is unnecessary for the
			// last set.
			if i < len(sets)-1 {
				places[string(e.Key)] = len(all)
			}
			all = append(all, e)
		}
	}
	return all
}

// Intersect returns the members that occur in all of the sets, with their scores combined by aggregate. If limit is not
// 0, it returns at most limit members.
//
// As in Redis, scores are combined from the smallest set to the largest, which affects their rounding. A NaN counts as
// 0 in the smallest set, and is otherwise passed to aggregate as its second argument.
func Intersect(sets []Source, aggregate func(a, b float64) float64, limit int) []Element {
	sets = slices.SortedStableFunc(slices.Values(sets), func(a, b Source) int { return cmp.Compare(a.Len(), b.Len()) })
	small := &sets[0]
	if small.Len() == 0 {
		return nil
	}
	type found struct {
		sets  int
		score float64
	}
	// Only members of the smallest set can be in the result, so put those in a map.
	members, states := make(map[string]*found, small.Len()), make([]found, small.Len())
	for i, e := range small.All() {
		members[string(e.Key)] = &states[i]
	}
	for i := range sets {
		for e := range sets[i].membersIn(small) {
			if f := members[string(e.Key)]; f != nil && f.sets == i {
				f.sets++
				if i == 0 {
					f.score = nanToZero(e.Score)
				} else {
					f.score = aggregate(f.score, e.Score)
				}
			}
		}
	}
	all := make([]Element, 0, len(states))
	for _, e := range small.All() {
		if f := members[string(e.Key)]; f.sets == len(sets) {
			all = append(all, Element{Key: e.Key, Score: f.score})
			if len(all) == limit {
				break
			}
		}
	}
	return all
}

// Subtract returns the members of the first set that occur in none of the other sets.
func Subtract(sets []Source) []Element {
	gone := make(map[string]bool, sets[0].Len())
	for _, e := range sets[0].All() {
		gone[string(e.Key)] = false
	}
	for i := range sets[1:] {
		for e := range sets[1+i].membersIn(&sets[0]) {
			if _, has := gone[string(e.Key)]; has {
				gone[string(e.Key)] = true
			}
		}
	}
	all := make([]Element, 0, sets[0].Len())
	for e := range sets[0].members() {
		if !gone[string(e.Key)] {
			all = append(all, e)
		}
	}
	return all
}
