package boltfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// These constants describe bbolt's branch, leaf and freelist pages. A page starts with a header: id (u64), flags (u16),
// count (u16) and overflow (u32, the number of continuation pages). Then come count elements of 16 bytes, followed by
// the keys and values, which each element locates by an offset relative to itself. Integers use native byte order.
//
//	branch element   offset, key length (u32 each), page (u64)
//	leaf element     flags, offset, key length, value length (u32 each); flag 1: the value is a bucket
//	bucket           root page (u64, 0: a leaf page follows in the value itself), sequence (u64)
const (
	elementSize  = 16
	bucketSize   = 16
	branchFlag   = 1
	leafFlag     = 2
	freelistFlag = 16
	bucketFlag   = 1
	noFreelist   = 1<<64 - 1
)

// maxDepth limits the depth of the B+tree, and is far above the depth of any valid file. Both the walker and bbolt
// recurse, so an unbounded depth could overflow the stack and kill the process.
const maxDepth = 100

// A walker traverses a bbolt file's B+tree from the root and validates every page.
type walker struct {
	file     []byte
	pageSize uint64
	n        uint64 // n is the number of pages in the file.
	seen     []bool // seen marks the pages found to be in use, by page number.

	depth int // depth is the tree depth of the current page.

	visit  Visit
	bucket []byte // bucket is the name of the top-level bucket being traversed.

	outOfLine []byte // outOfLine is Layout.OutOfLine.

	// These fields serve files that do not fit into the page cache; see fileorder.go.
	isCached     bool
	anyOrder     []byte // anyOrder names the bucket whose leaves may be postponed, or is nil.
	postponed    leafQueue
	values       pageQueue // values holds the postponed values that are out of line. The only bound of each is its key.
	requestedEnd uint64    // requestedEnd is the page at which the last request for postponed pages ended.
}

// newWalker returns a walker for a file that is mapped into memory, and whose meta page is m.
func newWalker(file []byte, m meta, layout Layout, visit Visit) *walker {
	w := &walker{file: file, pageSize: uint64(m.pageSize), n: m.pages, seen: make([]bool, m.pages), visit: visit}
	w.outOfLine = layout.OutOfLine
	w.isCached = fitsInCache(int64(len(file)))
	if !w.isCached {
		w.anyOrder = layout.AnyOrder
	}
	return w
}

func ignoreKey(_, _, _ []byte) error { return nil }

// checkTree validates the B+tree of the bbolt file f, starting at the root named in the meta page m. It returns the
// number of pages in use. f must be at least as large as the size recorded in m.
func checkTree(f *os.File, m meta, layout Layout, visit Visit) (used int64, err error) {
	if visit == nil {
		visit = ignoreKey
	}
	file, err := unix.Mmap(int(f.Fd()), 0, int(m.pages)*int(m.pageSize), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return 0, fmt.Errorf("cannot map the file into memory: %w", err)
	}
	defer func() { _ = unix.Munmap(file) }()
	w := newWalker(file, m, layout, visit)
	if w.anyOrder == nil {
		populate(file)
	} else {
		_ = unix.Madvise(file, unix.MADV_RANDOM) // The pages around a branch would be evicted before they are needed.
	}
	return w.run(m)
}

// run validates the tree and the freelist that the meta page m names. It returns the number of pages in use.
func (w *walker) run(m meta) (used int64, err error) {
	err = Mapped(func() error {
		if err := w.walk(m.root, nil, nil); err != nil {
			return err
		}
		return w.freelist(m.freelist)
	})
	if err != nil {
		return 0, err
	}
	used = 2 // count the two meta pages, which are always in use
	for _, seen := range w.seen {
		if seen {
			used++
		}
	}
	return used, nil
}

func damaged(page uint64, format string, args ...any) error {
	return fmt.Errorf("%w: page %d %s", ErrDamaged, page, fmt.Sprintf(format, args...))
}

// page returns the bytes of page id, including its overflow pages. It fails if they are out of range.
func (w *walker) page(id uint64) ([]byte, error) {
	if id < 2 || id >= w.n {
		return nil, damaged(id, "is out of range (the file has %d pages)", w.n)
	}
	p := w.file[id*w.pageSize:]
	if said := binary.NativeEndian.Uint64(p); said != id {
		return nil, damaged(id, "has page ID %d in its header", said)
	}
	overflow := uint64(binary.NativeEndian.Uint32(p[12:]))
	if overflow >= w.n-id {
		return nil, damaged(id, "extends past the end of the file")
	}
	return p[:(overflow+1)*w.pageSize], nil
}

// claim is like page, but also marks the pages as in use. It fails if they are already in use.
func (w *walker) claim(id uint64) ([]byte, error) {
	p, err := w.page(id)
	if err != nil {
		return nil, err
	}
	overflow := uint64(len(p))/w.pageSize - 1
	for i := id; i <= id+overflow; i++ {
		if w.seen[i] {
			return nil, damaged(i, "is used twice")
		}
		w.seen[i] = true
	}
	w.requestOverflow(id, overflow)
	return p, nil
}

// walk validates page id and all pages below it. Keys must ascend and lie in the range [low, high). A nil bound means
// no limit.
func (w *walker) walk(id uint64, low, high []byte) error {
	p, err := w.claim(id)
	if err != nil {
		return err
	}
	if flags(p) == branchFlag {
		return w.branch(id, p, low, high)
	}
	if w.mayPostpone() && w.postponed.depth == 0 {
		w.postponed.depth = w.depth // All leaves of a bucket have the same depth.
	}
	return w.leaf(id, p, low, high)
}

func flags(p []byte) uint16 { return binary.NativeEndian.Uint16(p[8:]) }

// elements returns the number of elements in the bbolt page p. It fails if they do not fit in the page, or if the page
// lies deeper in the tree than maxDepth.
func (w *walker) elements(id uint64, p []byte) (n int, err error) {
	if w.depth > maxDepth {
		return 0, damaged(id, "is too deep in the tree")
	}
	n = int(binary.NativeEndian.Uint16(p[10:]))
	if pageHeader+n*elementSize > len(p) {
		return 0, damaged(id, "has more elements than fit")
	}
	if len(p) >= pageHeader+elementSize && firstKeyOffset(p) != uint32(n*elementSize) {
		return 0, damaged(id, "has a wrong number of elements")
	}
	return n, nil
}

// firstKeyOffset returns the offset in the first element of page p. bbolt writes the first key directly after the last
// element, and leaves an empty page zeroed, so the offset confirms the number of elements.
func firstKeyOffset(p []byte) uint32 {
	if flags(p) == branchFlag {
		return binary.NativeEndian.Uint32(p[pageHeader:])
	}
	return binary.NativeEndian.Uint32(p[pageHeader+4:])
}

// part returns e[offset:offset+length], or false if that range is out of bounds. e holds the bytes from one element of
// a bbolt page to the end of that page.
func part(e []byte, offset uint64, length uint32) ([]byte, bool) {
	end := offset + uint64(length)
	if end > uint64(len(e)) {
		return nil, false
	}
	return e[offset:end:end], true
}

// checkKey checks that key is non-empty, sorts after the previous key, and lies in the range [low, high). The before
// parameter is the previous key. A page's first key must equal low, because bbolt uses it to find the page in its
// parent, and would otherwise link the page twice at the next write.
func checkKey(id uint64, key, before, low, high []byte) error {
	switch {
	case len(key) == 0:
		return damaged(id, "has an empty key")
	case before != nil && bytes.Compare(before, key) >= 0,
		before == nil && low != nil && !bytes.Equal(low, key),
		high != nil && bytes.Compare(key, high) >= 0:
		return damaged(id, "has a key out of order")
	}
	return nil
}

func (w *walker) branch(id uint64, p, low, high []byte) error {
	n, err := w.elements(id, p)
	if err != nil {
		return err
	}
	if n == 0 {
		return damaged(id, "is a branch page without children")
	}
	keys := make([][]byte, n+1)
	keys[n] = high
	var before []byte
	for i := range n {
		e := p[pageHeader+i*elementSize:]
		key, ok := part(e, uint64(binary.NativeEndian.Uint32(e)), binary.NativeEndian.Uint32(e[4:]))
		if !ok {
			return damaged(id, "has a key that extends past the page")
		}
		if err := checkKey(id, key, before, low, high); err != nil {
			return err
		}
		keys[i], before = key, key
	}
	w.depth++
	defer func() { w.depth-- }()
	if w.postpone(p, keys) {
		return nil
	}
	for i := range n {
		if err := w.walk(childOf(p, i), keys[i], keys[i+1]); err != nil {
			return err
		}
	}
	return nil
}

// childOf returns the page number in element i of the branch page p.
func childOf(p []byte, i int) uint64 {
	return binary.NativeEndian.Uint64(p[pageHeader+i*elementSize+8:])
}

func (w *walker) leaf(id uint64, p, low, high []byte) error {
	if flags(p) != leafFlag {
		return damaged(id, "has an unexpected page type (%#x)", flags(p))
	}
	n, err := w.elements(id, p)
	if err != nil {
		return err
	}
	var before []byte
	for i := range n {
		e := p[pageHeader+i*elementSize:]
		offset, ksize := binary.NativeEndian.Uint32(e[4:]), binary.NativeEndian.Uint32(e[8:])
		vsize := binary.NativeEndian.Uint32(e[12:])
		key, ok := part(e, uint64(offset), ksize)
		if !ok {
			return damaged(id, "has a key that extends past the page")
		}
		value, ok := part(e, uint64(offset)+uint64(ksize), vsize)
		if !ok {
			return damaged(id, "has a value that extends past the page")
		}
		if err := checkKey(id, key, before, low, high); err != nil {
			return err
		}
		before = key
		if err := w.element(id, binary.NativeEndian.Uint32(e), key, value); err != nil {
			return err
		}
	}
	return nil
}

// element visits one key and value of the leaf page with the given id. If the value is a bucket, element also validates
// the bucket's contents.
func (w *walker) element(id uint64, flags uint32, key, value []byte) error {
	if flags&bucketFlag == 0 {
		return w.visit(w.bucket, key, value)
	}
	if w.outOfLine != nil && bytes.Equal(w.bucket, w.outOfLine) {
		return w.link(id, key, value)
	}
	if err := w.visit(w.bucket, key, nil); err != nil {
		return err
	}
	isTopLevel := w.bucket == nil
	if isTopLevel {
		w.bucket = key
		defer func() { w.bucket = nil }()
	}
	w.depth++
	defer func() { w.depth-- }()
	if err := w.inside(id, value); err != nil {
		return err
	}
	if isTopLevel && w.mayPostpone() {
		return w.walkPostponed()
	}
	return nil
}

// inside validates the contents of a bbolt bucket. value is the encoded bucket, and id is the number of the leaf page
// that holds it.
func (w *walker) inside(id uint64, value []byte) error {
	root, inline, err := parseBucket(id, value)
	switch {
	case err != nil:
		return err
	case root != 0:
		return w.walk(root, nil, nil)
	}
	return w.leaf(id, inline, nil, nil)
}

// parseBucket decodes a bucket in the leaf page id. It returns the bucket's root page, or 0 and the leaf that follows
// the bucket's header.
func parseBucket(id uint64, value []byte) (root uint64, inline []byte, err error) {
	if len(value) < bucketSize {
		return 0, nil, damaged(id, "has a bucket without a header")
	}
	root, inline = binary.NativeEndian.Uint64(value), value[bucketSize:]
	if root == 0 && len(inline) < pageHeader {
		return 0, nil, damaged(id, "has a bucket without a page")
	}
	return root, inline, nil
}

// link validates and visits the value of key, which is out of line, or postpones that. bucket is the encoded nested
// bucket in the leaf page id.
func (w *walker) link(id uint64, key, bucket []byte) error {
	root, inline, err := parseBucket(id, bucket)
	switch {
	case err != nil:
		return err
	case root == 0:
		return w.onlyValue(id, inline, key)
	case w.postponeValue(root, key):
		return nil
	}
	return w.valuePage(root, key)
}

// valuePage validates and visits the page id, which is the root of the nested bucket named key.
func (w *walker) valuePage(id uint64, key []byte) error {
	p, err := w.claim(id)
	if err != nil {
		return err
	}
	return w.onlyValue(id, p, key)
}

// onlyValue validates and visits the leaf p, which must hold the value of key, and nothing else.
func (w *walker) onlyValue(id uint64, p, key []byte) error {
	n, err := w.elements(id, p)
	if err != nil {
		return err
	}
	if n != 1 || binary.NativeEndian.Uint32(p[pageHeader:])&bucketFlag != 0 {
		return damaged(id, "does not hold exactly one value")
	}
	return w.leaf(id, p, key, nil) // The first key of a leaf must equal its lower bound.
}
