package boltfile

import (
	"bytes"
	"cmp"
	"slices"
	"unsafe"
)

// This file lets a walker read the leaves of one bucket in the order of the file. Rewrites scatter the leaves, so in
// key order each would take a disk request of its own. The invariants are:
//
//  1. The walker first reads the bucket's branch pages, and postpones their leaves. It reads the postponed pages
//     before it leaves the bucket.
//  2. A postponed page passes the same checks as any other page, with the same bounds for its keys and at the same
//     depth. So the order never decides whether a file is valid.

const (
	// maxBoundBytes is the length of the longest key that can bound a postponed page.
	maxBoundBytes = 255
	// requestBytes is the size of a read request that any disk accepts, and that costs little more than one page.
	requestBytes = 128 << 10
)

// A leafQueue holds the postponed pages. With keys of 16 bytes, it takes 33 bytes per page.
type leafQueue struct {
	// depth is the depth of the bucket's first leaf, or 0 while no pages are being postponed.
	depth int
	pages []postponedPage
	// bounds holds the keys of each parent page, each after one byte with its length. They are copies, because a parent
	// may have left the page cache when its child is read.
	bounds [][]byte
}

// A postponedPage is a page that has not been read yet.
type postponedPage struct {
	id uint64
	// parent and offset locate the page's lower bound in leafQueue.bounds. The upper bound follows it.
	parent, offset uint32
}

// mayPostpone reports whether the walker is in the bucket whose leaves may be postponed.
func (w *walker) mayPostpone() bool { return w.anyOrder != nil && bytes.Equal(w.bucket, w.anyOrder) }

// postpone queues the children of the branch page p, if they are at the depth of the leaves, and reports whether it has
// done so. keys holds the first key of each child, and then the upper bound of the last child.
func (w *walker) postpone(p []byte, keys [][]byte) bool {
	q := &w.postponed
	isFull := uint64(len(q.pages)) >= w.n // Only a damaged tree has more links than the file has pages.
	if w.depth != q.depth || isFull {
		return false
	}
	size := 0
	for _, key := range keys {
		if len(key) > maxBoundBytes {
			return false
		}
		size += 1 + len(key)
	}
	bounds := make([]byte, 0, size)
	for i, key := range keys {
		if i < len(keys)-1 {
			q.pages = append(q.pages, postponedPage{childOf(p, i), uint32(len(q.bounds)), uint32(len(bounds))})
		}
		bounds = append(bounds, byte(len(key)))
		bounds = append(bounds, key...)
	}
	q.bounds = append(q.bounds, bounds)
	return true
}

// cutBound splits an element of leafQueue.bounds after its first key. The key is nil if there is no bound.
func cutBound(bounds []byte) (key, rest []byte) {
	end := 1 + int(bounds[0])
	if end == 1 {
		return nil, bounds[end:]
	}
	return bounds[1:end], bounds[end:]
}

// walkPostponed validates the postponed pages, in one pass over the file.
func (w *walker) walkPostponed() error {
	q, outerDepth := w.postponed, w.depth
	w.anyOrder, w.postponed = nil, leafQueue{}
	w.depth = q.depth
	defer func() { w.depth = outerDepth }()

	slices.SortFunc(q.pages, func(a, b postponedPage) int { return cmp.Compare(a.id, b.id) })
	unrequested := q.pages
	for _, p := range q.pages {
		for len(unrequested) > 0 && unrequested[0].id < p.id+readAheadBytes/w.pageSize {
			unrequested = w.requestRun(unrequested)
		}
		low, rest := cutBound(q.bounds[p.parent][p.offset:])
		high, _ := cutBound(rest)
		if err := w.walk(p.id, low, high); err != nil {
			return err
		}
	}
	return nil
}

// requestRun asks the disk for the first of the sorted pages and what follows it, in one request. It returns the pages
// beyond that request. Larger parts of the file that hold no leaf are thus never read.
func (w *walker) requestRun(pages []postponedPage) []postponedPage {
	first, count := pages[0].id, requestBytes/w.pageSize
	// Continue the previous request if it ended shortly before, because the gap often holds the rest of a leaf.
	if w.requestedEnd <= first && first-w.requestedEnd < count {
		first = w.requestedEnd
	}
	w.request(first, count)
	w.requestedEnd = first + count
	for len(pages) > 0 && pages[0].id-first < count {
		pages = pages[1:]
	}
	return pages
}

// requestOverflow asks the disk for the overflow pages of page id, which would otherwise be read one at a time.
func (w *walker) requestOverflow(id, overflow uint64) {
	if !w.isCached && overflow > 0 {
		w.request(id+1, overflow)
	}
}

// request asks the kernel to read count pages, beginning with the page first. It ignores pages outside the file.
func (w *walker) request(first, count uint64) {
	if first < w.n {
		address := uintptr(unsafe.Pointer(&w.file[first*w.pageSize]))
		willNeed(address, uintptr(min(count, w.n-first)*w.pageSize))
	}
}
