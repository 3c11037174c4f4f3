// Package collection has hashes, sets, sorted sets, lists and streams as the values of records. Values are never
// written to: each change makes a new value, of the old one's bytes and what is new. So a change takes time in
// proportion to the value, however many elements it is about.
//
// A [Stream] is described with its type. Any other value is the byte 1 and then its elements, one after the other:
//
//	hash         uvarint length, field, uvarint length, value    in the order in which the fields came
//	set, list    uvarint length, member                          in that order too
//	sorted set   u64 score, uvarint length, member               by score, then by member
//
// Scores are such that their bytes sort as their numbers do. There is no empty collection: its record is deleted.
package collection

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"

	"github.com/distcache/distcache/wire"
)

// version is the first byte of each value.
const version = 1

// scoreSize is how many bytes a score has.
const scoreSize = 8

// ErrCorrupt says that a value is no collection of its type, or one of a later release.
var ErrCorrupt = errors.New("the value is not a collection that is known here")

// An Element is a field of a hash with its value, a member of a set with its score, if that is sorted, or a list's
// element, which is its Key.
type Element struct {
	Key   []byte
	Value []byte
	Score float64
}

// A Collection is the value of a record. Its elements share the value's memory.
type Collection struct {
	kind wire.Type
	b    []byte
	n    int
}

// Open checks the value of a record, which may come from anybody. No value is an empty collection.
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
			if at += n; n <= 0 || size > uint64(len(value)-at) {
				return c, ErrCorrupt
			}
			at += int(size)
		}
	}
	return c, nil
}

// Type is the type of the record.
func (c *Collection) Type() wire.Type { return c.kind }

// Len is how many elements there are.
func (c *Collection) Len() int { return c.n }

// Size is how many bytes the value has.
func (c *Collection) Size() int { return len(c.b) }

// text takes a text off the value, which has been checked.
func (c *Collection) text(at int) (text []byte, next int) {
	size := int(c.b[at])
	at++
	if size >= 0x80 {
		u, n := binary.Uvarint(c.b[at-1:])
		size, at = int(u), at-1+n
	}
	return c.b[at : at+size : at+size], at + size
}

// element takes an element off the value.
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

// skip finds where the element i begins, from another's place.
func (c *Collection) skip(at, i int) int {
	for range i {
		_, at = c.element(at)
	}
	return at
}

// All goes through the elements in their order.
func (c *Collection) All() iter.Seq2[int, Element] { return c.From(0) }

// From goes through the elements that follow the first i.
func (c *Collection) From(i int) iter.Seq2[int, Element] {
	return func(yield func(int, Element) bool) {
		at := c.skip(1, i)
		for ; at < len(c.b); i++ {
			var e Element
			if e, at = c.element(at); !yield(i, e) {
				return
			}
		}
	}
}

// Slice has the elements from i to j, without j.
func (c *Collection) Slice(i, j int) []Element {
	if i >= j {
		return nil
	}
	all := make([]Element, 0, j-i)
	for k, e := range c.From(i) {
		if k == j {
			break
		}
		all = append(all, e)
	}
	return all
}

// Find finds an element by its key, and its place: the first one in a list.
func (c *Collection) Find(key []byte) (e Element, i int, found bool) {
	for i, e := range c.All() {
		if string(e.Key) == string(key) {
			return e, i, true
		}
	}
	return Element{}, 0, false
}

// Search returns the place of the first element that is not before what is looked for; Len if all are.
func (c *Collection) Search(before func(Element) bool) int {
	for i, e := range c.All() {
		if !before(e) {
			return i
		}
	}
	return c.n
}

// bitsOf makes the bytes of a score, which sort as the numbers do. There is one zero.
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
