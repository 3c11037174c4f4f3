package collection

import (
	"fmt"
	"iter"
	"testing"

	"github.com/distcache/distcache/wire"
)

// TestWalkReadsOnlyWhatItNeeds counts the requests and pages for loops over a hash of 50 kB, with 3 fields per page.
func TestWalkReadsOnlyWhatItNeeds(t *testing.T) {
	fields := make([]Element, 99)
	for i := range fields {
		fields[i] = Element{Key: fmt.Appendf(nil, "%02d", i), Value: make([]byte, 500)}
	}
	m := newMemoryPages()
	root := Spread(wire.TypeHash, Make(wire.TypeHash, fields), m)
	take := func(n int, elements iter.Seq2[int, Element]) (taken int) {
		for range elements {
			taken++
			if taken == n {
				break
			}
		}
		return taken
	}
	scan := func(c *Collection, count, maxBytes int) int {
		elements, _ := c.Scan(0, count, maxBytes)
		return len(elements)
	}
	for name, test := range map[string]struct {
		loop                      func(*Collection) int
		elements, requests, pages int
	}{
		"all":              {func(c *Collection) int { return take(100, c.All()) }, 99, 1, 33},
		"range":            {func(c *Collection) int { return take(100, c.Range(4, 30)) }, 26, 1, 9},
		"empty range":      {func(c *Collection) int { return take(100, c.Range(4, 4)) }, 0, 0, 0},
		"first element":    {func(c *Collection) int { return take(1, c.Forward()) }, 1, 1, 1},
		"last element":     {func(c *Collection) int { return take(1, c.Backward()) }, 1, 1, 1},
		"long search":      {func(c *Collection) int { return take(100, c.Forward()) }, 99, 4, 33},
		"scan by count":    {func(c *Collection) int { return scan(c, 30, MaxSize) }, 30, 2, 12},
		"scan up to bytes": {func(c *Collection) int { return scan(c, 99, 5000) }, 10, 2, 5},
	} {
		m.requests, m.gets = 0, 0
		elements := test.loop(new(mustOpen(wire.TypeHash, root, m)))
		if elements != test.elements || m.requests > test.requests || m.gets > test.pages {
			t.Errorf("%s: got %d elements with %d requests for %d pages, want %d, %d and %d", name,
				elements, m.requests, m.gets, test.elements, test.requests, test.pages)
		}
	}
}

// TestLongRangeEndsAtItsLastPage reads ranges that need several requests. Slice reads only the pages of a range.
func TestLongRangeEndsAtItsLastPage(t *testing.T) {
	m := newMemoryPages()
	root := Spread(wire.TypeList, numbered(wire.TypeList, 20_000), m)
	for end := 100; end < 10_000; end += 200 {
		m.gets = 0
		new(mustOpen(wire.TypeList, root, m)).Slice(50, end)
		want := m.gets
		m.gets = 0
		for range new(mustOpen(wire.TypeList, root, m)).Range(50, end) {
		}
		if m.gets != want {
			t.Fatalf("the range up to %d read %d pages, want %d", end, m.gets, want)
		}
	}
}

// TestScanCursorIsThatOfTheNextElement checks what lets a client continue its loop at a server of any release.
func TestScanCursorIsThatOfTheNextElement(t *testing.T) {
	m := newMemoryPages()
	c := mustOpen(wire.TypeSet, Spread(wire.TypeSet, numbered(wire.TypeSet, 1000), m), m)
	var cursors []uint64
	for _, element := range c.paged.byKey.all() {
		cursors = append(cursors, cursorOf(c.paged.byKey.order(nil, element)))
	}
	cursors = append(cursors, 0)
	for _, count := range []int{1, 7, 500, 999, 1000, 5000} {
		for i := 0; i < c.Len(); i += count {
			end := min(i+count, c.Len())
			if elements, next := c.Scan(cursors[i], count, MaxSize); len(elements) != end-i || next != cursors[end] {
				t.Fatalf("%d from index %d: got %d elements and the cursor %d", count, i, len(elements), next)
			}
		}
	}
}
