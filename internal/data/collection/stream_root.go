package collection

// A paged stream has two trees (tree.go). The entry tree holds the entries in ID order. The pending tree holds the
// pending entries of all consumer groups. Groups and consumers themselves stay in the root:
//
//	byte 2
//	last ID, greatest deleted ID, number of entries ever added, IDs of the first and the last entry
//	the highest list number that has been assigned
//	the entry tree, the pending tree
//	the groups, sorted by name, up to the end of the value; per group:
//	    name length, name, last delivered ID, number of entries read + 1 (0 means unknown), list number
//	    number of consumers; per consumer, sorted by name:
//	        name length, name, time last seen, list number (0 means none yet), number of pending entries
//
// Numbers and IDs are encoded as in a flat stream. Invariants:
//
//  1. The pending tree is ordered by list number, and then by entry ID. So each list is one range of the tree.
//  2. Every group has a list, and so has every consumer with pending entries. No two share a list number.
//  3. A pending entry is in exactly two lists. The element in its group's list describes it. The element in its
//     consumer's list is a secondary index, which finds a consumer's entries without scanning the group.
//  4. The root holds the length of each consumer's list. Their sum is the length of the group's list.
//
// Opening a root checks invariant 2. The others would need all pages, so they are checked where an operation relies on
// them, and a violation panics with a [Failure].

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
)

const (
	// A flat stream is converted to pages if its two trees would hold more than minSpreadSize bytes. A paged stream
	// becomes flat again if they hold at most maxFoldSize bytes. The gap prevents a conversion on every command.
	minSpreadSize = MaxFlatSize / 2
	maxFoldSize   = MaxFlatSize / 4
)

// A pagedStream holds the trees of a paged stream.
type pagedStream struct {
	entries pagedEntries
	pending *tree
	lists   uint64 // the highest list number that has been assigned
}

// mustBeValid panics with a [Failure] if ok is false, which means that a paged stream violates an invariant.
func mustBeValid(ok bool) {
	if !ok {
		panic(Failure{ErrCorrupt})
	}
}

// newList returns an unused list number.
func (p *pagedStream) newList() uint64 {
	mustBeValid(p.lists < math.MaxInt64)
	p.lists++
	return p.lists
}

// adopt gives the new or flat group g a list in the pending tree, and moves its pending entries there.
func (p *pagedStream) adopt(g *Group) {
	all := g.Pending()
	g.paged, g.pending = &pagedGroup{stream: p, group: g, list: p.newList()}, nil
	// The new lists come after all existing lists, so their elements can be appended in one edit.
	elements := make([][]byte, 0, 2*len(all))
	ids := make(map[*Consumer][]ID)
	for _, e := range all {
		ids[e.Consumer] = append(ids[e.Consumer], e.ID)
	}
	for _, c := range g.Consumers {
		c.pending = len(ids[c])
		if c.pending > 0 {
			c.list = p.newList()
		}
	}
	for _, e := range all {
		elements = append(elements, groupElement(g.paged.list, e))
	}
	for _, c := range g.Consumers {
		for _, id := range ids[c] {
			elements = append(elements, consumerElement(c.list, id))
		}
	}
	n := p.pending.len()
	p.pending.splice(treeEdit{from: n, to: n, with: elements})
}

// OpenPagedStream is like [OpenStream], but also accepts a root, whose pages are in p. With a root, the methods of the
// Stream and of its groups may panic with a [Failure]. Methods that modify the stream then put and drop pages, so the
// caller must either store the result of [Stream.Encode] or discard those page changes.
func OpenPagedStream(value []byte, p Pages) (*Stream, error) {
	if !IsRoot(value) {
		return OpenStream(value)
	}
	r, paged := reader{b: value[1:]}, new(pagedStream)
	s, entries := &Stream{Last: r.id(), Deleted: r.id(), Added: r.number(), paged: paged}, &paged.entries
	entries.first = r.id()
	entries.top = r.id()
	paged.lists = r.number()
	entries.tree, paged.pending = r.tree(entryLayout, p), r.tree(pendingLayout, p)
	var lists []uint64
	pending := 0
	for len(r.b) > 0 {
		g := r.pagedGroup(paged)
		if n := len(s.Groups); n > 0 && bytes.Compare(g.Name, s.Groups[n-1].Name) <= 0 {
			return nil, ErrCorrupt
		}
		s.Groups = append(s.Groups, g)
		lists = append(lists, g.paged.list)
		for _, c := range g.Consumers {
			pending += c.pending
			if c.list != 0 || c.pending > 0 {
				lists = append(lists, c.list)
			}
		}
	}
	if r.corrupt || !areValidLists(lists, paged.lists) {
		return nil, ErrCorrupt
	}
	empty := entries.tree.len() == 0
	boundsMatchEntries := empty == (entries.first == ID{}) && empty == (entries.top == ID{})
	boundsAreOrdered := entries.first.Compare(entries.top) <= 0 && entries.top.Compare(s.Last) <= 0
	pendingCountsAgree := 2*pending == paged.pending.len() // An entry is in its group's list and its consumer's list.
	if !boundsMatchEntries || !boundsAreOrdered || !pendingCountsAgree {
		return nil, ErrCorrupt
	}
	return s, nil
}

// areValidLists reports whether the numbers of a stream's lists of pending entries are distinct, and lie between 1 and
// highest. It overwrites lists.
func areValidLists(lists []uint64, highest uint64) bool {
	slices.Sort(lists)
	n := len(lists)
	areInRange := n == 0 || lists[0] > 0 && lists[n-1] <= highest
	return highest <= math.MaxInt64 && areInRange && len(slices.Compact(lists)) == n
}

// pagedGroup decodes one group of the root of the stream p.
func (r *reader) pagedGroup(p *pagedStream) *Group {
	g := &Group{Name: r.text(), Last: r.id(), Read: int64(r.number() - 1)}
	g.paged = &pagedGroup{stream: p, group: g, list: r.number()}
	for n := r.number(); n > 0 && !r.corrupt; n-- {
		c := &Consumer{Name: r.text(), Seen: int64(r.number()), list: r.number()}
		pending, i := r.number(), len(g.Consumers)
		if pending > maxTreeSize || i > 0 && bytes.Compare(c.Name, g.Consumers[i-1].Name) <= 0 {
			r.b, r.corrupt = nil, true
			break
		}
		c.pending = int(pending)
		g.Consumers = append(g.Consumers, c)
	}
	return g
}

// IsPaged reports whether the stream keeps its entries and pending entries in pages.
func (s *Stream) IsPaged() bool { return s.paged != nil }

// PagedSize returns the total size in bytes of the entries and pending entries in the trees of a paged stream. Call it
// after [Stream.Encode] to include the latest changes.
func (s *Stream) PagedSize() int { return s.paged.entries.tree.size() + s.paged.pending.size() }

// PathSize returns an estimate of the bytes that a commit needs to change the pending entries at one position of one
// group and one consumer, not counting the changed entries. It is 0 for a flat stream.
func (s *Stream) PathSize() int {
	if s.paged == nil {
		return 0
	}
	// Each of the two paths rewrites one page per level, and the top node may be split into one more level.
	return withPageOverhead(2 * (s.paged.pending.height + 1) * pageSize)
}

// withPageOverhead returns an upper bound on the bytes that a commit needs to write n bytes of elements to new pages.
// It allows for each page's key, authentication tag and reference.
func withPageOverhead(n int) int { return n + (n+7)/8 }

// Encode returns the value to store for s. That is a root if s is paged and still large, and otherwise the flat
// encoding. The pages of a stream that has become flat are not dropped one by one: the caller abandons their tree.
func (s *Stream) Encode() []byte {
	p := s.paged
	if p == nil {
		return s.Value()
	}
	for _, g := range s.Groups {
		g.paged.flush()
	}
	if s.PagedSize() <= maxFoldSize {
		return s.Value()
	}
	root := append(make([]byte, 0, 2*pageSize), rootVersion)
	root = binary.AppendUvarint(appendID(appendID(root, s.Last), s.Deleted), s.Added)
	root = binary.AppendUvarint(appendID(appendID(root, p.entries.first), p.entries.top), p.lists)
	root = p.pending.append(p.entries.tree.append(root))
	for _, g := range s.Groups {
		root = binary.AppendUvarint(appendID(appendText(root, g.Name), g.Last), uint64(g.Read)+1)
		root = binary.AppendUvarint(binary.AppendUvarint(root, g.paged.list), uint64(len(g.Consumers)))
		for _, c := range g.Consumers {
			root = binary.AppendUvarint(appendText(root, c.Name), uint64(c.Seen))
			root = binary.AppendUvarint(binary.AppendUvarint(root, c.list), uint64(c.pending))
		}
	}
	return root
}

// mustOpenStream is like OpenPagedStream, but panics with a [Failure] if the value is invalid.
func mustOpenStream(value []byte, p Pages) *Stream {
	s, err := OpenPagedStream(value, p)
	mustBeValid(err == nil)
	return s
}

// flattenStream returns the flat encoding of the stream with the given root. It panics with ErrTooLarge if the result
// would exceed limit bytes.
func flattenStream(root []byte, p Pages, limit int) []byte {
	s := mustOpenStream(root, p)
	// A pending entry takes at least 5 bytes in the flat encoding, and has two elements in the tree.
	if s.Size()+5*s.paged.pending.len()/2 > limit {
		panic(Failure{ErrTooLarge})
	}
	flat := s.Value()
	if len(flat) > limit {
		panic(Failure{ErrTooLarge})
	}
	return flat
}

// streamTrees returns the trees of the stream with the given root.
func streamTrees(root []byte, p Pages) []*tree {
	s := mustOpenStream(root, p)
	return []*tree{s.paged.entries.tree, s.paged.pending}
}

// pendingTreeSize returns an upper bound on the size of the pending tree for the flat stream s.
func (s *Stream) pendingTreeSize() (size int) {
	lists := uint64(0)
	for _, g := range s.Groups {
		lists += 1 + uint64(len(g.Consumers))
		for _, p := range g.Pending() {
			size += pendingElementsSize(lists, p)
		}
	}
	return size
}

// spreadStream converts a flat stream to pages and returns the root. It returns flat if the stream consists mostly of
// groups and consumers, which would stay in the root.
func spreadStream(flat []byte, p Pages) []byte {
	s := mustOpenStream(flat, nil)
	if s.Size()+s.pendingTreeSize() <= minSpreadSize {
		return flat
	}
	elements := make([][]byte, 0, s.Len())
	for r := s.flat.from(0); len(r.b) > 0; {
		start := r.b
		r.entry()
		elements = append(elements, start[:r.consumed(start)])
	}
	entries := pagedEntries{tree: newTree(entryLayout, p), first: s.First(), top: s.Top()}
	entries.tree.splice(treeEdit{with: elements})
	s.paged = &pagedStream{entries: entries, pending: newTree(pendingLayout, p)}
	for _, g := range s.Groups {
		s.paged.adopt(g)
	}
	return s.Encode()
}
