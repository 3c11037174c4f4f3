package collection

import (
	"iter"
	"slices"
)

// A demand says how far an iteration is certain to get: it does not stop before it has had that many elements, or that
// many bytes, whichever comes first. The zero value is for an iteration that may stop anywhere.
type demand struct{ elements, bytes int }

// all returns an iterator over the positions and elements of the tree, for a loop that does not stop early.
func (t *tree) all() iter.Seq2[int, []byte] {
	return t.from(0, demand{elements: t.len(), bytes: t.size()})
}

// from returns an iterator over the positions and elements from position i to the end. The tree must not be spliced
// during the iteration.
func (t *tree) from(i int, certain demand) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		w := walk{t: t, start: i, step: 1, certain: certain, yield: yield}
		w.node(t.top, t.height, 0)
	}
}

// backFrom is like from, but iterates from position i down to position 0.
func (t *tree) backFrom(i int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		w := walk{t: t, start: i, step: -1, yield: yield}
		w.node(t.top, t.height, t.len()-1)
	}
}

// A walk is an iteration over a tree. It first reads the leaves that it is certain to need, in few requests. After that
// it reads more leaves per request the further it gets, so that a short iteration reads few pages and a long iteration
// makes few requests. Pages are immutable, so the size of the requests never changes the result.
type walk struct {
	t         *tree
	start     int    // the position of the first element to yield
	step      int    // 1 or -1
	certain   demand // counted from start
	readBytes int    // the total size of the leaves that have been read
	readAhead int    // how many bytes of leaves the next request may read beyond the certain ones
	yield     func(int, []byte) bool
}

// node yields the elements below items, and reports whether the iteration continues. at is the position of the node's
// first element in the direction of the walk.
func (w *walk) node(items []item, height, at int) bool {
	if w.step < 0 {
		items = slices.Clone(items)
		slices.Reverse(items)
	}
	var pages [][]byte // the pages of items[i:] that have already been read
	for i := range items {
		x := &items[i]
		switch {
		case (w.start-at)*w.step >= int(x.n):
		case height == 0:
			if !w.yield(at, x.raw) {
				return false
			}
		default:
			if len(pages) == 0 {
				count := 1
				if height == 1 {
					count = w.planRequest(items[i:], at)
				}
				pages = w.t.fetch(items[i : i+count])
			}
			if !w.node(w.t.open(x, height, pages[0]), height-1, at) {
				return false
			}
			pages = pages[1:]
		}
		at += w.step * int(x.n)
	}
	return true
}

// planRequest returns how many of leaves the next request reads, and counts them as read. at is the position of their
// first element.
func (w *walk) planRequest(leaves []item, at int) (count int) {
	size := 0
	passed := (at - w.start) * w.step // the number of elements that the walk yields before it gets to the leaf
	isCertain := func() bool { return max(passed, 0) < w.certain.elements && w.readBytes+size < w.certain.bytes }
	isGuess := !isCertain()
	for _, leaf := range leaves {
		limit := w.readAhead
		if isCertain() {
			limit = maxReadAhead
		}
		if count > 0 && size+int(leaf.bytes) > limit {
			break
		}
		count++
		size += int(leaf.bytes)
		passed += int(leaf.n)
	}
	w.readBytes += size
	if isGuess {
		w.readAhead = min(4*(w.readAhead+pageSize), maxReadAhead)
	}
	return count
}
