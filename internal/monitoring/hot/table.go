package hot

import (
	"maps"
	"slices"
)

// maxEntries is the number of entries at which a table forgets the rarer half.
const maxEntries = 10_000

// A Count is a number of requests.
type Count struct {
	Requests int64 `json:"requests"`
	Writes   int64 `json:"writes"` // the requests that may change data
}

func (c *Count) add(writes bool) {
	c.Requests++
	if writes {
		c.Writes++
	}
}

func (c Count) plus(other Count) Count {
	return Count{Requests: c.Requests + other.Requests, Writes: c.Writes + other.Writes}
}

// A table counts the requests for the most frequent values of K, much like the algorithm Lossy Counting (Manku and
// Motwani, 2002).
type table[K comparable] map[K]Count

func (t table[K]) add(key K, writes bool) {
	count, isKnown := t[key]
	if !isKnown && len(t) == maxEntries {
		t.forgetRare()
	}
	count.add(writes)
	t[key] = count
}

// forgetRare deletes the entries whose counts do not exceed the median.
func (t table[K]) forgetRare() {
	counts := make([]int64, 0, len(t))
	for _, count := range t {
		counts = append(counts, count.Requests)
	}
	slices.Sort(counts)
	median := counts[len(counts)/2]
	maps.DeleteFunc(t, func(_ K, count Count) bool { return count.Requests <= median })
}
