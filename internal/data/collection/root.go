package collection

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"math"
	"slices"

	"github.com/distcache/distcache/wire"
)

const (
	// MaxFlatSize is the size in bytes above which a flat value should be converted to pages with [Spread].
	MaxFlatSize = 16 << 10
	// MaxSize is the maximum total size in bytes of the elements of a paged collection.
	MaxSize = 256 << 20

	// rootVersion is the first byte of a root.
	rootVersion = 2
)

// IsRoot reports whether value, the value of a collection's record, is the root of a paged collection.
func IsRoot(value []byte) bool { return len(value) > 0 && value[0] == rootVersion }

// OpenPaged is like [Open], but also accepts a root, whose pages are in p. With a root, the methods of the Collection
// may panic with a [Failure]. Methods that return a new value then put and drop pages, so only one of them may be
// called, and the Collection must not be used afterwards.
func OpenPaged(kind wire.Type, value []byte, p Pages) (Collection, error) {
	if !IsRoot(value) {
		return Open(kind, value)
	}
	if len(value) < 1+seedSize {
		return Collection{}, ErrCorrupt
	}
	f, r := newForest(kind, value[1:1+seedSize], p), reader{b: value[1+seedSize:]}
	for _, t := range f.trees() {
		*t = *r.tree(t.layout, p)
	}
	n := f.main.len()
	isMalformed := r.corrupt || len(r.b) > 0
	treesDisagree := f.byKey != nil && f.byKey.len() != n
	if isMalformed || n == 0 || treesDisagree {
		return Collection{}, ErrCorrupt
	}
	return Collection{kind: kind, n: n, paged: f}, nil
}

// mustOpen is like OpenPaged, but panics with a [Failure] if the value is invalid.
func mustOpen(kind wire.Type, value []byte, p Pages) Collection {
	c, err := OpenPaged(kind, value, p)
	if err != nil {
		panic(Failure{err})
	}
	return c
}

// Spread converts a flat value of any collection type to pages, and returns the root. It may panic with a [Failure].
func Spread(kind wire.Type, flat []byte, p Pages) []byte {
	if kind == wire.TypeStream {
		return spreadStream(flat, p)
	}
	c, seed := mustOpen(kind, flat, nil), make([]byte, seedSize)
	rand.Read(seed)
	f, elements := newForest(kind, seed, p), make([][]byte, 0, c.n)
	for at := 1; at < len(c.b); {
		_, next := c.element(at)
		elements = append(elements, c.b[at:next])
		at = next
	}
	f.main.fill(elements)
	if f.hasIndex() {
		f.byKey.fill(elements)
	}
	return f.root()
}

// fill inserts elements into the empty tree t, in t's order if it has one.
func (t *tree) fill(elements [][]byte) {
	if t.order == nil {
		t.splice(treeEdit{with: elements})
		return
	}
	// Sort by the first 8 bytes of the order keys, which needs no allocation per element. Compare whole keys on a tie.
	type sortKey struct {
		prefix uint64
		index  int
	}
	var a, b []byte
	keys := make([]sortKey, len(elements))
	for i, element := range elements {
		var prefix [8]byte
		a = t.order(a[:0], element)
		copy(prefix[:], a)
		keys[i] = sortKey{binary.BigEndian.Uint64(prefix[:]), i}
	}
	slices.SortFunc(keys, func(x, y sortKey) int {
		if x.prefix != y.prefix {
			return cmp.Compare(x.prefix, y.prefix)
		}
		a, b = t.order(a[:0], elements[x.index]), t.order(b[:0], elements[y.index])
		return bytes.Compare(a, b)
	})
	sorted := make([][]byte, len(elements))
	for i, key := range keys {
		sorted[i] = elements[key.index]
	}
	t.splice(treeEdit{with: sorted})
}

// Flat returns the flat encoding of a value of any collection type. It may panic with a [Failure], whose error is
// ErrTooLarge if the value is a root and the result would exceed limit bytes.
func Flat(kind wire.Type, value []byte, p Pages, limit int) []byte {
	switch {
	case !IsRoot(value):
		return value
	case kind == wire.TypeStream:
		return flattenStream(value, p, limit)
	}
	c := mustOpen(kind, value, p)
	if c.Size() > limit {
		panic(Failure{ErrTooLarge})
	}
	return c.paged.flat()
}

// FlatSize returns the approximate length of the result of [Flat], without reading any page. It may panic with a
// [Failure].
func FlatSize(kind wire.Type, value []byte, p Pages) int {
	switch {
	case !IsRoot(value):
		return len(value)
	case kind == wire.TypeStream:
		s, err := OpenPagedStream(value, p)
		if err != nil {
			panic(Failure{err})
		}
		return s.PagedSize()
	}
	c := mustOpen(kind, value, p)
	return c.Size()
}

// Flatten is like [Flat], but reads the page records of the given tree number with read, and returns errors instead of
// panicking.
func Flatten(kind wire.Type, value []byte, tree uint32, limit int, read ReadFunc) (flat []byte, err error) {
	defer Catch(&err)
	return Flat(kind, value, storedPages{tree, read}, limit), nil
}

// PageKeys returns the record keys of all pages that are reachable from value, which may be of any collection type. It
// reads only the pages that refer to other pages.
func PageKeys(kind wire.Type, value []byte, treeNumber uint32, read ReadFunc) (keys []string, err error) {
	defer Catch(&err)
	for _, s := range Secrets(kind, value, storedPages{treeNumber, read}, math.MaxInt) {
		keys = append(keys, s.Key(treeNumber))
	}
	return keys, nil
}

// Secrets is like [PageKeys], but returns the secrets of the pages. It may panic with a [Failure], whose error is
// ErrTooLarge if there are more than limit pages.
func Secrets(kind wire.Type, value []byte, p Pages, limit int) (secrets []Secret) {
	var trees []*tree
	switch {
	case !IsRoot(value):
	case kind == wire.TypeStream:
		trees = streamTrees(value, p)
	default:
		trees = mustOpen(kind, value, p).paged.trees()
	}
	seen := make(map[Secret]bool)
	for _, t := range trees {
		t.eachPage(t.top, t.height, func(s Secret) {
			if seen[s] {
				panic(Failure{ErrCorrupt})
			}
			seen[s] = true
			secrets = append(secrets, s)
			if len(secrets) > limit {
				panic(Failure{ErrTooLarge})
			}
		})
	}
	return secrets
}
