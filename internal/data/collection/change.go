package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/wire"
)

// MaxOverhead is the maximum number of bytes that an encoded element uses in addition to its key and value.
const MaxOverhead = scoreSize + 2*binary.MaxVarintLen32

// Make encodes elements as a collection of the given kind. For a hash, set or sorted set, the keys must be unique. Make
// returns nil if elements is empty.
func Make(kind wire.Type, elements []Element) []byte {
	c := Collection{kind: kind, b: []byte{version}}
	if kind == wire.TypeSortedSet {
		elements = slices.Clone(elements)
		slices.SortFunc(elements, Compare)
	}
	return c.splice([]edit{{from: 1, to: 1, with: elements}})
}

// Append appends text to the encoded list, set or hash in value, which may be empty. For a hash, call Append twice per
// element: first with the field, then with the field's value.
func Append(value, text []byte) []byte {
	if len(value) == 0 {
		value = append(value, version)
	}
	return appendText(value, text)
}

// Compare orders two members of a sorted set by score, and then by key. It returns -1, 0 or +1.
func Compare(a, b Element) int {
	if n := cmp.Compare(a.Score, b.Score); n != 0 {
		return n
	}
	return bytes.Compare(a.Key, b.Key)
}

// An edit describes one change to an encoded collection: the bytes in the range [from, to) are replaced by a list of
// new elements.
type edit struct {
	from, to int
	with     []Element
}

// splice returns a copy of the encoded collection with edits applied, or nil if no elements remain. The edits must be
// sorted by offset.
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
	value = append(value, c.b[at:]...)
	if len(value) == 1 {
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

// Replace returns a new encoded collection in which the elements at indexes [i, j) are replaced by the given elements.
// It returns nil if no elements remain. For a sorted set, Replace can only delete, so no replacement elements may be
// given.
func (c *Collection) Replace(i, j int, others ...Element) []byte {
	if c.paged != nil {
		with := make([][]byte, len(others))
		for k := range others {
			with[k] = c.paged.encode(&others[k])
		}
		return c.paged.splice(treeEdit{i, j, with})
	}
	from := c.skip(1, i)
	to := len(c.b)
	if j < c.n {
		to = c.skip(from, j-i)
	}
	return c.splice([]edit{{from: from, to: to, with: others}})
}

// Keep returns a new encoded collection that has only the elements at indexes [i, j), or nil if there are none.
func (c *Collection) Keep(i, j int) []byte {
	switch {
	case i >= j:
		return nil
	case c.paged != nil:
		return c.paged.splice(treeEdit{from: 0, to: i}, treeEdit{from: j, to: c.n})
	}
	from := c.skip(1, i)
	return c.splice([]edit{{from: 1, to: from}, {from: c.skip(from, j-i), to: len(c.b)}})
}

// Delete returns a new encoded collection that omits the elements at the given ascending indexes. It returns nil if no
// elements remain.
func (c *Collection) Delete(indexes []int) []byte {
	if c.paged == nil {
		return c.Without(func(i int, _ Element) bool {
			drop := len(indexes) > 0 && indexes[0] == i
			if drop {
				indexes = indexes[1:]
			}
			return drop
		})
	}
	var edits []treeEdit
	for _, i := range indexes {
		if last := len(edits) - 1; last >= 0 && edits[last].to == i {
			edits[last].to++
		} else {
			edits = append(edits, treeEdit{from: i, to: i + 1})
		}
	}
	return c.paged.splice(edits...)
}

// Without returns a new encoded collection that omits the elements for which drop returns true. It returns nil if no
// elements remain.
func (c *Collection) Without(drop func(i int, e Element) bool) []byte {
	if c.paged != nil {
		var indexes []int
		for i, e := range c.All() {
			if drop(i, e) {
				indexes = append(indexes, i)
			}
		}
		return c.Delete(indexes)
	}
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
