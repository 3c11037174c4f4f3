// Package dblist has sets of databases, and converts lists of database numbers to and from text, such as "0,4-9".
package dblist

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire"
)

// minRange is the smallest number of consecutive databases that Format writes as a range.
const minRange = 4

// Format returns the databases in ascending order, separated by commas, with ranges for long runs.
func Format(databases []int) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(databases)))
	var words []string
	for len(sorted) > 0 {
		run := 1
		for run < len(sorted) && sorted[run] == sorted[0]+run {
			run++
		}
		if run >= minRange {
			words = append(words, fmt.Sprintf("%d-%d", sorted[0], sorted[run-1]))
		} else {
			run = 1
			words = append(words, strconv.Itoa(sorted[0]))
		}
		sorted = sorted[run:]
	}
	return strings.Join(words, ",")
}

// ParseRange returns the databases that word names: one number, or an ascending range such as "4-9". It reports whether
// word is valid.
func ParseRange(word string) (databases []int, ok bool) {
	from, to, isRange := strings.Cut(word, "-")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 8)
	last, lastErr := strconv.ParseUint(to, 10, 8)
	if firstErr != nil || lastErr != nil || first > last || last >= wire.Databases {
		return nil, false
	}
	for db := first; db <= last; db++ {
		databases = append(databases, int(db))
	}
	return databases, true
}
