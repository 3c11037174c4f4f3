package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/wire"
)

// MaxOverhead is the most bytes that an element takes in a value besides its key and its value.
const MaxOverhead = scoreSize + 2*binary.MaxVarintLen32

// Make makes a value of elements, none of which are twice in a set or hash. It returns nil if there are none.
func Make(kind wire.Type, elements []Element) []byte {
	c := Collection{kind: kind, b: []byte{version}}
	if kind == wire.TypeSortedSet {
		elements = slices.Clone(elements)
		slices.SortFunc(elements, Compare)
	}
	return c.splice([]edit{{from: 1, to: 1, with: elements}})
}

// Append adds a text to the value of a list, a set or a hash: an element, a field, or the value behind its field.
func Append(value, text []byte) []byte {
	if len(value) == 0 {
		value = append(value, version)
	}
	return appendText(value, text)
}

// Compare says in which order a sorted set has two members.
func Compare(a, b Element) int {
	if n := cmp.Compare(a.Score, b.Score); n != 0 {
		return n
	}
	return bytes.Compare(a.Key, b.Key)
}

// An edit replaces the bytes of some elements by others.
type edit struct {
	from, to int
	with     []Element
}

// splice makes a new value. The edits are in the order of their places.
func (c *Collection) splice(edits []edit) []byte {
	size := len(c.b)
	for i := range edits {
		size -= edits[i].to - edits[i].from
		for j := range edits[i].with {
			e := &edits[i].with[j]
			size += MaxOverhead + len(e.Key) + len(e.Value)
		}
	}
	value, at := make([]byte, 0, size), 0
	for _, ed := range edits {
		value = append(value, c.b[at:ed.from]...)
		for i := range ed.with {
			value = c.append(value, &ed.with[i])
		}
		at = ed.to
	}
	if value = append(value, c.b[at:]...); len(value) == 1 {
		return nil
	}
	return value
}

func (c *Collection) append(dst []byte, e *Element) []byte {
	if c.kind == wire.TypeSortedSet {
		dst = binary.BigEndian.AppendUint64(dst, bitsOf(e.Score))
	}
	dst = append(binary.AppendUvarint(dst, uint64(len(e.Key))), e.Key...)
	if c.kind == wire.TypeHash {
		dst = append(binary.AppendUvarint(dst, uint64(len(e.Value))), e.Value...)
	}
	return dst
}

// Replace makes the value in which others stand for the elements from i to j, without j. It returns nil if none are
// left. In a sorted set there are no others.
func (c *Collection) Replace(i, j int, others ...Element) []byte {
	from := c.skip(1, i)
	to := len(c.b)
	if j < c.n {
		to = c.skip(from, j-i)
	}
	return c.splice([]edit{{from: from, to: to, with: others}})
}

// Without makes the value without the elements for which drop is true. It returns nil if none are left.
func (c *Collection) Without(drop func(i int, e Element) bool) []byte {
	value := append(make([]byte, 0, len(c.b)), version)
	for i, at := 0, 1; at < len(c.b); i++ {
		e, next := c.element(at)
		if !drop(i, e) {
			value = append(value, c.b[at:next]...)
		}
		at = next
	}
	switch {
	case len(value) == 1:
		return nil
	case len(value) < cap(value)/2:
		return bytes.Clone(value)
	}
	return value
}
