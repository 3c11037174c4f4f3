package collection

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/wire"
)

const (
	seedSize   = 16 // the size in bytes of the random seed that keeps clients from choosing the hashes of keys
	hashSize   = 8  // the number of bytes of a key's hash in its order key
	cursorSize = 6  // the number of bytes of a key's hash that form a scan cursor
	// minPagedSize is the total size in bytes of the elements below which a paged collection becomes flat again.
	minPagedSize = MaxFlatSize / 4
)

// A forest holds the trees of a paged hash, set, sorted set or list. Leaves encode elements as a flat value does. The
// root consists of rootVersion, the seed, the main tree and, for a sorted set, the tree byKey.
type forest struct {
	kind wire.Type
	seed []byte
	main *tree // main holds the elements in the order in which the collection returns them.
	// byKey holds the elements in the order of their keys' hashes. It is main for a hash or set, a second tree for a
	// sorted set, and nil for a list.
	byKey *tree
}

func newForest(kind wire.Type, seed []byte, p Pages) *forest {
	f := &forest{kind: kind, seed: seed}
	size := func(b []byte) int { return elementSize(kind, b) }
	if kind == wire.TypeList {
		f.main = newTree(&layout{size: size}, p)
		return f
	}
	f.byKey = newTree(&layout{size: size, minKey: cursorSize, order: func(dst, element []byte) []byte {
		return f.hashOrder(dst, f.decode(element).Key)
	}}, p)
	f.main = f.byKey
	if kind == wire.TypeSortedSet {
		f.main = newTree(&layout{size: size, minKey: scoreSize, order: func(dst, element []byte) []byte {
			return append(append(dst, element[:scoreSize]...), f.decode(element).Key...)
		}}, p)
	}
	return f
}

// elementSize returns the length of the encoded element at the start of b, or 0 if that element is malformed.
func elementSize(kind wire.Type, b []byte) int {
	at, texts := 0, 1
	switch kind {
	case wire.TypeSortedSet:
		at = scoreSize
	case wire.TypeHash:
		texts = 2
	}
	for range texts {
		if at >= len(b) {
			return 0
		}
		size, n := uint64(b[at]), 1
		if size >= 0x80 {
			size, n = binary.Uvarint(b[at:])
		}
		at += n
		if n <= 0 || size > uint64(len(b)-at) {
			return 0
		}
		at += int(size)
	}
	return at
}

// hashOrder appends the order key that key has in the tree byKey: a prefix of SHA-256(seed, key), then key itself.
func (f *forest) hashOrder(dst, key []byte) []byte {
	var buf [128]byte
	sum := sha256.Sum256(append(append(buf[:0], f.seed...), key...))
	return append(append(slices.Grow(dst, hashSize+len(key)), sum[:hashSize]...), key...)
}

func (f *forest) decode(element []byte) Element {
	e, _ := (&Collection{kind: f.kind, b: element}).element(0)
	return e
}

func (f *forest) encode(e *Element) []byte {
	return (&Collection{kind: f.kind}).append(make([]byte, 0, MaxOverhead+len(e.Key)+len(e.Value)), e)
}

// hasIndex reports whether byKey is a separate tree, which must be kept in step with main.
func (f *forest) hasIndex() bool { return f.kind == wire.TypeSortedSet }

// trees returns the trees in the order in which the root stores them.
func (f *forest) trees() []*tree {
	if f.hasIndex() {
		return []*tree{f.main, f.byKey}
	}
	return []*tree{f.main}
}

func (f *forest) root() []byte {
	root := append([]byte{rootVersion}, f.seed...)
	for _, t := range f.trees() {
		root = t.append(root)
	}
	return root
}

func (f *forest) flat() []byte {
	value := append(make([]byte, 0, 1+f.main.size()), version)
	for _, element := range f.main.all() {
		value = append(value, element...)
	}
	return value
}

// value returns the value to store after a change: the root, a flat value if few elements remain, or nil if none
// remain. In the last two cases the remaining pages are not dropped, because the store drops a tree that has no root.
func (f *forest) value() []byte {
	switch size := f.main.size(); {
	case size == 0:
		return nil
	case size < minPagedSize:
		return f.flat()
	}
	return f.root()
}

// keysOf returns the order keys of encoded elements.
func (t *tree) keysOf(elements [][]byte) [][]byte {
	keys := make([][]byte, len(elements))
	for i, e := range elements {
		keys[i] = t.order(nil, e)
	}
	return keys
}

// update removes the encoded elements in out, which must exist, and inserts the elements in in at their ordered
// positions. The order key of an inserted element must be new or belong to a removed element.
func (t *tree) update(out, in [][]byte) {
	keys := t.keysOf(slices.Concat(out, in))
	places, order := t.locate(keys), make([]int, len(keys))
	for i := range order {
		order[i] = i
	}
	// Among equal keys, the insertion comes first, because the removal advances the position.
	slices.SortFunc(order, func(a, b int) int { return cmp.Or(bytes.Compare(keys[a], keys[b]), b-a) })
	edits := make([]treeEdit, len(keys))
	for k, i := range order {
		switch at := places[i].index; {
		case i >= len(out):
			edits[k] = treeEdit{at, at, in[i-len(out):][:1]}
		case places[i].element == nil:
			panic(Failure{ErrCorrupt})
		default:
			edits[k] = treeEdit{from: at, to: at + 1}
		}
	}
	t.splice(edits...)
}

// splice applies edits by position and returns the new value. The edits of a sorted set may only delete.
func (f *forest) splice(edits ...treeEdit) []byte {
	if f.hasIndex() {
		f.unindex(edits)
	}
	f.main.splice(edits...)
	return f.value()
}

// unindex removes from byKey the elements that edits are about to delete from main. If most elements are deleted, it
// builds a new tree from the remaining elements instead.
func (f *forest) unindex(edits []treeEdit) {
	n, deleted := f.main.len(), 0
	for _, ed := range edits {
		deleted += ed.to - ed.from
	}
	var elements [][]byte
	if deleted <= n/2 {
		for _, ed := range edits {
			elements = append(elements, f.main.slice(ed.from, ed.to)...)
		}
		f.byKey.update(elements, nil)
		return
	}
	at := 0
	for _, ed := range edits {
		elements = append(elements, f.main.slice(at, ed.from)...)
		at = ed.to
	}
	elements = append(elements, f.main.slice(at, n)...)
	if len(elements) > 0 {
		f.byKey.splice(treeEdit{from: 0, to: n})
		f.byKey.fill(elements)
	}
}

// lookUp fills in the slots whose keys exist.
func (f *forest) lookUp(slots []Slot) {
	keys := make([][]byte, len(slots))
	for i := range slots {
		keys[i] = f.hashOrder(nil, slots[i].Key)
	}
	for i, at := range f.byKey.locate(keys) {
		if at.element != nil {
			e := f.decode(at.element)
			slots[i] = Slot{Element: e, Has: true, had: true, score: e.Score, stored: at.element}
		}
	}
}

// apply makes the changes in slots and returns the new value.
func (f *forest) apply(slots []Slot) []byte {
	var out, in [][]byte
	for i := range slots {
		var element []byte
		if slots[i].Has {
			element = f.encode(&slots[i].Element)
		}
		if bytes.Equal(element, slots[i].stored) {
			continue
		}
		if slots[i].had {
			out = append(out, slots[i].stored)
		}
		if slots[i].Has {
			in = append(in, element)
		}
	}
	for _, t := range f.trees() {
		t.update(out, in)
	}
	return f.value()
}

// find implements [Collection.Find] for a hash, set or sorted set.
func (f *forest) find(key []byte) (e Element, i int, found bool) {
	at := f.byKey.locate([][]byte{f.hashOrder(nil, key)})[0]
	if at.element != nil && f.hasIndex() {
		at = f.main.locate([][]byte{f.main.order(nil, at.element)})[0]
		if at.element == nil {
			panic(Failure{ErrCorrupt})
		}
	}
	if at.element == nil {
		return Element{}, 0, false
	}
	return f.decode(at.element), at.index, true
}

// cursorOf returns the scan cursor of an order key of the tree byKey.
func cursorOf(key []byte) uint64 {
	return uint64(binary.BigEndian.Uint32(key))<<16 | uint64(binary.BigEndian.Uint16(key[4:]))
}

// Scan returns about count elements of a hash, set or sorted set, starting at cursor, and the cursor at which to
// continue. A scan starts and ends with cursor 0. It returns each element that exists throughout the scan at least
// once. Scan stops early once the elements exceed maxBytes. A flat collection is returned whole.
func (c *Collection) Scan(cursor uint64, count, maxBytes int) (elements []Element, next uint64) {
	f := c.paged
	if f == nil {
		return c.Slice(0, c.n), 0
	}
	first := f.byKey.search(func(key []byte) bool { return cursorOf(key) < cursor })
	count = min(count, c.n-first)
	elements = make([]Element, 0, count)
	var key []byte
	hasEnough := false
	// The element after the result supplies the next cursor.
	for _, element := range f.byKey.from(first, demand{elements: count + 1, bytes: maxBytes}) {
		maxBytes -= len(element)
		mayBeLast := len(elements)+1 >= count || maxBytes < 0
		if mayBeLast { // Computing a cursor takes a hash, which the earlier elements can do without.
			key = f.byKey.order(key[:0], element)
			// Elements with the same cursor are never separated, so the next cursor is greater than this one.
			if at := cursorOf(key); hasEnough && at > cursor {
				return elements, at
			}
			cursor, hasEnough = cursorOf(key), true
		}
		elements = append(elements, f.decode(element))
	}
	return elements, 0
}
