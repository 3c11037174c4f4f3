package collection

// This file and tree_splice.go implement a counted B+tree with copy-on-write pages: a sequence of encoded elements that
// is searched by order, and sliced and spliced by position.
//
// Invariants:
//
//  1. A node of height 0 (a leaf) holds elements. A node of height h holds references to pages of height h-1.
//  2. The top node is stored in the collection's root. Every other node is a page, is not empty, and has exactly one
//     reference. A page never changes: a splice drops the pages that it replaces.
//  3. A reference holds the number and total size of the elements below it, and a prefix of their first order key.
//  4. A node has at most pageSize bytes, unless it is a page with a single element.
//
// Roots and pages may come from a hostile client. Each page is checked against its reference when it is read, so the
// totals in the top node bound the work of any operation. The order of the elements is not checked: a tree that is out
// of order gives wrong search results, but all positions stay in range.

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
)

const (
	// pageSize is the maximum size in bytes of a node with several items. It leaves room for the keys, headers and
	// encryption that the store adds, so that two full nodes fit into one 4 KiB page of the state file.
	pageSize     = 1888
	maxHeight    = 16
	maxKeyPrefix = 96      // the maximum number of bytes of an order key in a reference
	maxTreeSize  = 1 << 29 // the decoder's limit for the total size of a tree's elements; more than MaxSize
	// minReferenceSize is the size in bytes of a reference with small totals and an empty key prefix.
	minReferenceSize = len(Secret{}) + 3
	// maxReadAhead is the maximum total size in bytes of the leaves that an iterator reads in one request.
	maxReadAhead = 512 << 10
)

// A layout describes the elements of a tree.
type layout struct {
	// size returns the length of the encoded element at the start of b, or 0 or less if that element is malformed.
	size func(b []byte) int
	// order appends the element's order key to dst. Keys are compared as bytes, and have at least minKey bytes. order
	// is nil if the elements are ordered only by position.
	order func(dst, element []byte) []byte
	// minKey is the minimum length of the key prefixes that a search predicate is called with.
	minKey int
}

// A tree is a counted B+tree. Its methods panic with a [Failure] if a page is unavailable or corrupt. Its encoding is:
//
//	tree       uvarint height, uvarint length, the top node
//	node       elements or references, one after the other
//	reference  16 bytes secret, uvarint elements, uvarint bytes, uvarint length, prefix of the first order key
type tree struct {
	*layout
	pages  Pages
	height int // the height of top
	top    []item
	// recent holds the pages that were parsed last, oldest first. A change visits the same path several times: to read
	// an element, to find its position, and to splice.
	recent []parsedPage
}

// maxRecentPages is the maximum length of tree.recent. It covers two paths through a large tree.
const maxRecentPages = 6

// A parsedPage is a page that has been checked against its reference. Nobody may modify its items.
type parsedPage struct {
	ref    []byte // the encoded reference
	height int    // the height of the node that holds the reference
	items  []item
}

// An item is one element or one reference of a node.
type item struct {
	raw   []byte // the item's encoding
	n     int32  // the number of elements that the item stands for
	bytes int32  // the total size of those elements
}

// secret returns the secret of the page that the reference x points to.
func (x *item) secret() Secret { return Secret(x.raw) }

// keyPrefix returns the prefix of the first order key below the reference x.
func (x *item) keyPrefix() []byte {
	r := reader{b: x.raw[len(Secret{}):]}
	_, _ = r.number(), r.number()
	return r.text()
}

// totals returns the number and total size of the elements that items stand for.
func totals(items []item) (n, size int) {
	for i := range items {
		n, size = n+int(items[i].n), size+int(items[i].bytes)
	}
	return n, size
}

// nodeSize returns the encoded size of a node that consists of items.
func nodeSize(items []item) (size int) {
	for i := range items {
		size += len(items[i].raw)
	}
	return size
}

// newTree returns an empty tree.
func newTree(l *layout, p Pages) *tree { return &tree{layout: l, pages: p} }

// tree decodes a tree and validates its top node. If the encoding is invalid, it sets r.corrupt and returns an empty
// tree.
func (r *reader) tree(l *layout, p Pages) *tree {
	t := newTree(l, p)
	height, node := r.number(), r.text()
	isEmptyBranch := height > 0 && len(node) == 0
	if height <= maxHeight && len(node) <= pageSize && !isEmptyBranch {
		if top, ok := t.parse(node, int(height), 0); ok {
			t.height, t.top = int(height), top
			return t
		}
	}
	r.b, r.corrupt = nil, true
	return t
}

// append appends the encoding of t to dst.
func (t *tree) append(dst []byte) []byte {
	size := nodeSize(t.top)
	dst = slices.Grow(dst, size+2*binary.MaxVarintLen16)
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(t.height)), uint64(size))
	for i := range t.top {
		dst = append(dst, t.top[i].raw...)
	}
	return dst
}

// len returns the number of elements.
func (t *tree) len() int {
	n, _ := totals(t.top)
	return n
}

// size returns the total encoded size of the elements in bytes.
func (t *tree) size() int {
	_, size := totals(t.top)
	return size
}

// parse splits a node of the given height into items, and reports whether the node is well-formed. elements is
// the expected number of elements of a leaf, or 0 if that number is unknown.
func (t *tree) parse(node []byte, height, elements int) (items []item, ok bool) {
	if height > 0 {
		elements = len(node) / (minReferenceSize + t.minKey)
	}
	items = make([]item, 0, min(elements, len(node), pageSize))
	for total := 0; len(node) > 0; {
		var length int
		var n, size uint64
		if height == 0 {
			length = t.layout.size(node)
			n, size = 1, uint64(length)
		} else if len(node) > len(Secret{}) {
			r := reader{b: node[len(Secret{}):]}
			n, size = r.number(), r.number()
			if prefix := r.text(); !r.corrupt && len(prefix) >= t.minKey && len(prefix) <= maxKeyPrefix {
				length = len(node) - len(r.b)
			}
		}
		hasValidLength := length > 0 && length <= len(node)
		hasValidTotals := n > 0 && n <= size && size <= uint64(maxTreeSize-total)
		overfillsLeaf := height == 0 && len(items) > 0 && total+length > pageSize
		if !hasValidLength || !hasValidTotals || overfillsLeaf {
			return nil, false
		}
		items = append(items, item{node[:length:length], int32(n), int32(size)})
		node, total = node[length:], total+int(size)
	}
	return items, true
}

// fetch reads the pages that refs point to, in one request.
func (t *tree) fetch(refs []item) [][]byte {
	if len(refs) == 0 {
		return nil
	}
	secrets := make([]Secret, len(refs))
	for i := range refs {
		secrets[i] = refs[i].secret()
	}
	return t.pages.Get(secrets)
}

// open parses the page that ref points to, and checks the page against ref. height is the height of ref's own node.
func (t *tree) open(ref *item, height int, page []byte) []item {
	for i := range t.recent {
		if p := &t.recent[i]; p.height == height && bytes.Equal(p.ref, ref.raw) {
			return p.items
		}
	}
	if height == 1 || len(page) <= pageSize {
		items, ok := t.parse(page, height-1, int(ref.n))
		if n, size := totals(items); ok && n == int(ref.n) && size == int(ref.bytes) {
			if len(t.recent) == maxRecentPages {
				t.recent = slices.Delete(t.recent, 0, 1)
			}
			items = slices.Clip(items) // A caller that appends must get a copy.
			t.recent = append(t.recent, parsedPage{ref.raw, height, items})
			return items
		}
	}
	panic(Failure{ErrCorrupt})
}

// child reads and parses the page that ref points to. height is the height of ref's own node.
func (t *tree) child(ref *item, height int) []item {
	return t.open(ref, height, t.pages.Get([]Secret{ref.secret()})[0])
}

// countBefore returns how many items of a node start with an element for whose order key before returns true.
func (t *tree) countBefore(items []item, height int, before func(key []byte) bool) int {
	var buf []byte
	return sort.Search(len(items), func(i int) bool {
		x := &items[i]
		if height > 0 {
			// The first key lies between its prefix and the next greater prefix, which usually decides the comparison.
			// A prefix of only minKey bytes is a whole key.
			prefix := x.keyPrefix()
			if is := before(prefix); !is || len(prefix) == t.minKey {
				return !is
			}
			if last := len(prefix) - 1; prefix[last] < 0xff {
				buf = append(buf[:0], prefix...)
				buf[last]++
				if before(buf) {
					return false
				}
			}
		}
		for h := height; h > 0; h-- {
			x = &t.child(x, h)[0]
		}
		buf = t.order(buf[:0], x.raw)
		return !before(buf)
	})
}

// search returns the position of the first element for whose order key before returns false, or t.len() if there is
// none. before is also called with keys that are not in the tree, which have at least t.minKey bytes.
func (t *tree) search(before func(key []byte) bool) (index int) {
	for items, height := t.top, t.height; ; height-- {
		i := t.countBefore(items, height, before)
		if height == 0 || i == 0 {
			return index + i
		}
		skipped, _ := totals(items[:i-1])
		index, items = index+skipped, t.child(&items[i-1], height)
	}
}

// A location is the result of looking up one order key in a tree.
type location struct {
	index   int    // the element's position, or the position at which it would be inserted
	element []byte // nil if the tree has no element with the key
}

// locate looks up whole order keys, and returns one location per key. It normally makes one request per level.
func (t *tree) locate(keys [][]byte) []location {
	// A visit is a node in which the search for some of the keys continues.
	type visit struct {
		first int   // the position of the node's first element
		keys  []int // indexes into keys, in key order
	}
	found, sorted := make([]location, len(keys)), make([]int, len(keys))
	for i := range sorted {
		sorted[i] = i
	}
	slices.SortFunc(sorted, func(a, b int) int { return bytes.Compare(keys[a], keys[b]) })
	visits := []visit{{0, sorted}}
	var refs []item
	var pages [][]byte
	var buf []byte
	for height := t.height; height >= 0; height-- {
		var nextVisits []visit
		var nextRefs []item
		for v, at := range visits {
			items, previous := t.top, -1
			if height < t.height {
				items = t.open(&refs[v], height+1, pages[v])
			}
			for j, k := range at.keys {
				i := t.countBefore(items, height, func(key []byte) bool { return bytes.Compare(key, keys[k]) <= 0 })
				switch {
				case i == 0:
					found[k].index = at.first
				case height == 0:
					found[k].index = at.first + i
					buf = t.order(buf[:0], items[i-1].raw)
					if bytes.Equal(buf, keys[k]) {
						found[k] = location{at.first + i - 1, items[i-1].raw}
					}
				case i == previous:
					last := &nextVisits[len(nextVisits)-1]
					last.keys = last.keys[:len(last.keys)+1]
				default:
					skipped, _ := totals(items[:i-1])
					nextVisits = append(nextVisits, visit{at.first + skipped, at.keys[j : j+1]})
					nextRefs = append(nextRefs, items[i-1])
				}
				previous = i
			}
		}
		visits = nextVisits
		refs = nextRefs
		pages = t.fetch(nextRefs)
	}
	return found
}

// leafItems returns the items of the elements at positions [i, j). It makes one request per level.
func (t *tree) leafItems(i, j int) []item {
	items, first := t.top, 0 // first is the position of the first element of items[0].
	for h := t.height; ; h-- {
		for len(items) > 0 && first+int(items[0].n) <= i {
			first, items = first+int(items[0].n), items[1:]
		}
		k := 0
		for end := first; k < len(items) && end < j; k++ {
			end += int(items[k].n)
		}
		items = items[:k]
		if h == 0 {
			return items
		}
		var below []item
		for k, page := range t.fetch(items) {
			if opened := t.open(&items[k], h, page); k == 0 {
				below = opened
			} else {
				below = append(below, opened...)
			}
		}
		items = below
	}
}

// slice returns the elements at positions [i, j).
func (t *tree) slice(i, j int) [][]byte {
	if i >= j {
		return nil
	}
	items := t.leafItems(i, j)
	elements := make([][]byte, len(items))
	for k := range items {
		elements[k] = items[k].raw
	}
	return elements
}

// pick returns the elements at the given ascending positions. It makes one request per level.
func (t *tree) pick(positions []int) [][]byte {
	items, firsts := selectItems(nil, nil, t.top, 0, positions)
	for height := t.height; height > 0; height-- {
		refs, refFirsts := items, firsts
		items, firsts = nil, nil
		for k, page := range t.fetch(refs) {
			items, firsts = selectItems(items, firsts, t.open(&refs[k], height, page), refFirsts[k], positions)
		}
	}
	elements := make([][]byte, len(items))
	for k := range items {
		elements[k] = items[k].raw
	}
	return elements
}

// selectItems appends to items each item of node that holds one of the ascending positions, and appends the item's
// first position to firsts. first is the position of the node's first element.
func selectItems(items []item, firsts []int, node []item, first int, positions []int) ([]item, []int) {
	for _, x := range node {
		if k, _ := slices.BinarySearch(positions, first); k < len(positions) && positions[k] < first+int(x.n) {
			items = append(items, x)
			firsts = append(firsts, first)
		}
		first += int(x.n)
	}
	return items, firsts
}

// eachPage calls f for every page below items, which belong to a node of the given height. It reads no leaves.
func (t *tree) eachPage(items []item, height int, f func(Secret)) {
	if height > 1 {
		for i, page := range t.fetch(items) {
			t.eachPage(t.open(&items[i], height, page), height-1, f)
		}
	}
	for i := 0; i < len(items) && height > 0; i++ {
		f(items[i].secret())
	}
}
