// Package collection encodes Redis hashes, sets, sorted sets, lists and streams as byte slices, which are stored as the
// values of records (Redis keys).
//
// A small collection is one flat value. Values are immutable, so each change copies the whole value. A large collection
// is a counted B+tree (tree.go): the record's value is its root, and the other nodes are immutable [Pages]. A change
// then rewrites only the root and the pages on the path to the changed elements.
//
// The encoding of a stream is described at [Stream]. Every other flat value consists of the version byte 1, followed
// by the elements:
//
//	hash         uvarint length, field, uvarint length, value    in insertion order
//	set, list    uvarint length, member                          in insertion or list order
//	sorted set   u64 score, uvarint length, member               by score, then by member
//
// Scores are encoded so that their byte order matches their numeric order. An empty collection is never stored: its
// record is deleted instead.
package collection

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"

	"github.com/distcache/distcache/wire"
)

// version is the format version, stored in the first byte of each encoded value.
const version = 1

// scoreSize is the size in bytes of an encoded sorted set score.
const scoreSize = 8

// ErrCorrupt is returned when a value is not a valid collection of its type, or was written in the format of a newer
// release.
var ErrCorrupt = errors.New("the value is not a collection that is known here")

// An Element is one item of a collection. Key is the hash field, set member or list element. Value is used only by
// hashes, and Score only by sorted sets.
type Element struct {
	Key   []byte
	Value []byte
	Score float64
}

// A Collection is a read-only view of an encoded hash, set, sorted set or list. The elements that it returns point into
// the encoded bytes.
type Collection struct {
	kind wire.Type
	b    []byte // the flat value; nil if the collection is paged
	n    int

	paged *forest // nil if the collection is flat
}

// Open validates a flat value, which may be untrusted, and returns a view of it as a collection of the given kind. An
// empty value yields an empty collection.
func Open(kind wire.Type, value []byte) (Collection, error) {
	c := Collection{kind: kind, b: value}
	if len(value) == 0 {
		c.b = []byte{version}
		return c, nil
	}
	if value[0] != version {
		return c, ErrCorrupt
	}
	texts := 1
	if kind == wire.TypeHash {
		texts = 2
	}
	for at := 1; at < len(value); c.n++ {
		if kind == wire.TypeSortedSet {
			at += scoreSize
		}
		for range texts {
			if at >= len(value) {
				return c, ErrCorrupt
			}
			size, n := uint64(value[at]), 1
			if size >= 0x80 {
				size, n = binary.Uvarint(value[at:])
			}
			at += n
			if n <= 0 || size > uint64(len(value)-at) {
				return c, ErrCorrupt
			}
			at += int(size)
		}
	}
	return c, nil
}

// Type returns the collection's type: hash, set, sorted set or list.
func (c *Collection) Type() wire.Type { return c.kind }

// Len returns the number of elements.
func (c *Collection) Len() int { return c.n }

// Size returns the size in bytes of the collection's flat encoding.
func (c *Collection) Size() int {
	if c.paged != nil {
		return 1 + c.paged.main.size()
	}
	return len(c.b)
}

// IsPaged reports whether the collection was opened from a root.
func (c *Collection) IsPaged() bool { return c.paged != nil }

// text decodes the length-prefixed string at the given byte offset, and returns the string and the offset that follows
// it. It assumes that Open has validated the encoding.
func (c *Collection) text(at int) (text []byte, next int) {
	size := int(c.b[at])
	at++
	if size >= 0x80 {
		u, n := binary.Uvarint(c.b[at-1:])
		size, at = int(u), at-1+n
	}
	return c.b[at : at+size : at+size], at + size
}

// element decodes the element at the given byte offset, and returns it with the offset of the next element.
func (c *Collection) element(at int) (e Element, next int) {
	if c.kind == wire.TypeSortedSet {
		e.Score = scoreOf(binary.BigEndian.Uint64(c.b[at:]))
		at += scoreSize
	}
	e.Key, at = c.text(at)
	if c.kind == wire.TypeHash {
		e.Value, at = c.text(at)
	}
	return e, at
}

// skip returns the byte offset of the element that lies i elements after the element at the given byte offset.
func (c *Collection) skip(at, i int) int {
	for range i {
		_, at = c.element(at)
	}
	return at
}

// All returns an iterator over the indexes and elements of c, in order. It reads many pages at once. For a loop that
// may stop early, use [Collection.Forward].
func (c *Collection) All() iter.Seq2[int, Element] { return c.Range(0, c.n) }

// Range is like All, for the elements at indexes [i, j).
func (c *Collection) Range(i, j int) iter.Seq2[int, Element] {
	return c.elements(i, j, demand{elements: j - i, bytes: math.MaxInt})
}

// Forward is like All, but reads only one page at first, and more at once the further the loop gets.
func (c *Collection) Forward() iter.Seq2[int, Element] { return c.elements(0, c.n, demand{}) }

// elements returns an iterator over the elements at indexes [i, j), of which the caller will use at least certain.
func (c *Collection) elements(i, j int, certain demand) iter.Seq2[int, Element] {
	return func(yield func(int, Element) bool) {
		if i >= j {
			return
		}
		if c.paged != nil {
			for k, element := range c.paged.main.from(i, certain) {
				if !yield(k, c.paged.decode(element)) || k == j-1 {
					break
				}
			}
			return
		}
		at := c.skip(1, i)
		for k := i; k < j && at < len(c.b); k++ {
			var e Element
			e, at = c.element(at)
			if !yield(k, e) {
				return
			}
		}
	}
}

// Slice returns the elements at indexes [i, j).
func (c *Collection) Slice(i, j int) []Element {
	if i >= j {
		return nil
	}
	if c.paged != nil {
		elements := c.paged.main.slice(i, j)
		all := make([]Element, len(elements))
		for k, element := range elements {
			all[k] = c.paged.decode(element)
		}
		return all
	}
	all := make([]Element, 0, j-i)
	for _, e := range c.Range(i, j) {
		all = append(all, e)
	}
	return all
}

// Pick returns the elements at the given indexes, which must be strictly ascending.
func (c *Collection) Pick(indexes []int) []Element {
	picked := make([]Element, 0, len(indexes))
	if c.paged != nil {
		for _, element := range c.paged.main.pick(indexes) {
			picked = append(picked, c.paged.decode(element))
		}
		return picked
	}
	for i, e := range c.All() {
		if len(picked) == len(indexes) {
			break
		}
		if i == indexes[len(picked)] {
			picked = append(picked, e)
		}
	}
	return picked
}

// Backward returns an iterator over the indexes and elements of c, in reverse order.
func (c *Collection) Backward() iter.Seq2[int, Element] {
	return func(yield func(int, Element) bool) {
		if c.paged != nil {
			for i, element := range c.paged.main.backFrom(c.n - 1) {
				if !yield(i, c.paged.decode(element)) {
					break
				}
			}
			return
		}
		// A flat value can only be decoded forwards. Find the start of each block of elements, and reverse each block.
		var block [256]int
		var starts []int
		for i, at := 0, 1; i < c.n; i += len(block) {
			starts = append(starts, at)
			at = c.skip(at, min(len(block), c.n-i))
		}
		for b, at := range slices.Backward(starts) {
			first := b * len(block)
			n := min(len(block), c.n-first)
			for k := range n {
				block[k], at = at, c.skip(at, 1)
			}
			for k := n - 1; k >= 0; k-- {
				if e, _ := c.element(block[k]); !yield(first+k, e) {
					return
				}
			}
		}
	}
}

// Get is like Find, but does not determine the index. That saves a search in a paged sorted set.
func (c *Collection) Get(key []byte) (e Element, found bool) {
	if c.paged == nil || c.paged.byKey == nil {
		e, _, found = c.Find(key)
		return e, found
	}
	slots := []Slot{{Element: Element{Key: key}}}
	c.paged.lookUp(slots)
	if !slots[0].Has {
		return Element{}, false
	}
	return slots[0].Element, true
}

// Hash returns the hash by which a paged hash, set or sorted set places key. Keys with close hashes share pages. For
// other collections, Hash returns 0.
func (c *Collection) Hash(key []byte) uint64 {
	if c.paged == nil {
		return 0
	}
	return binary.BigEndian.Uint64(c.paged.hashOrder(nil, key))
}

// Find returns the first element with the given key and its index, and reports whether there is such an element.
func (c *Collection) Find(key []byte) (e Element, i int, found bool) {
	if c.paged != nil && c.paged.byKey != nil {
		return c.paged.find(key)
	}
	for i, e := range c.Forward() {
		if string(e.Key) == string(key) {
			return e, i, true
		}
	}
	return Element{}, 0, false
}

// Search returns the index of the first element for which before returns false, or c.Len() if there is none. In a
// sorted set, before must agree with the set's order, and may be called with elements that are not in the set.
func (c *Collection) Search(before func(Element) bool) int {
	if c.paged != nil && c.kind == wire.TypeSortedSet {
		return c.paged.main.search(func(key []byte) bool {
			return before(Element{Score: scoreOf(binary.BigEndian.Uint64(key)), Key: key[scoreSize:]})
		})
	}
	for i, e := range c.All() {
		if !before(e) {
			return i
		}
	}
	return c.n
}

// bitsOf encodes score as an integer whose unsigned order matches the numeric order of scores. Negative zero is encoded
// as zero.
func bitsOf(score float64) uint64 {
	bits := math.Float64bits(score + 0)
	if bits>>63 != 0 {
		return ^bits
	}
	return bits | 1<<63
}

func scoreOf(bits uint64) float64 {
	if bits>>63 != 0 {
		return math.Float64frombits(bits &^ (1 << 63))
	}
	return math.Float64frombits(^bits)
}
