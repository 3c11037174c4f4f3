package collection

import (
	"encoding/binary"
	"slices"
)

// minPageSize is the size in bytes below which a rewritten page is merged with a neighbor.
const minPageSize = pageSize / 4

// A treeEdit replaces the elements at positions [from, to) of a tree with the encoded elements in with.
type treeEdit struct {
	from, to int
	with     [][]byte
}

// A growth says where a splice adds elements. A tree that grows at one end, such as a queue, would stay half empty if
// its pages were split evenly. So the pages are filled completely, and only the page at that end may be small.
// PostgreSQL and SQLite treat the rightmost page of a B-tree in the same way.
type growth uint8

const (
	anywhere growth = iota // the splice deletes elements, or inserts elements between others
	atFront                // the splice only inserts elements before the first element
	atBack                 // the splice only inserts elements after the last element
)

// growthOf returns the growth that the sorted edits cause in a tree of n elements.
func growthOf(edits []treeEdit, n int) growth {
	switch {
	case edits[0].from == n:
		return atBack
	case edits[len(edits)-1].to == 0:
		return atFront
	}
	return anywhere
}

// splice applies edits, whose positions all refer to the tree before the call. The edits must be sorted and must not
// overlap. splice puts the new pages and drops the pages that they replace. The tree retains the new elements.
func (t *tree) splice(edits ...treeEdit) {
	n, size := totals(t.top)
	effective, end := make([]treeEdit, 0, len(edits)), 0
	for _, ed := range edits {
		// Positions that were found in a tree that is out of order can overlap.
		if ed.from < end || ed.to < ed.from || ed.to > n {
			panic(Failure{ErrCorrupt})
		}
		for _, element := range ed.with {
			size += len(element)
			if size > maxTreeSize {
				panic(Failure{ErrTooLarge})
			}
		}
		end = ed.to
		if ed.from < ed.to || len(ed.with) > 0 {
			effective = append(effective, ed)
		}
	}
	if len(effective) == 0 {
		return
	}
	grows := growthOf(effective, n)
	top, height := t.spliceNode(t.top, t.height, effective, grows), t.height
	for ; nodeSize(top) > pageSize; height++ {
		top = t.write(nil, top, height, grows)
	}
	for ; len(top) == 1 && height > 0; height-- {
		only := &top[0]
		if height == 1 && only.bytes > pageSize {
			break // The only leaf is too large to become the top node.
		}
		top = t.child(only, height)
		t.pages.Drop(only.secret())
	}
	if len(top) == 0 {
		height = 0
	}
	if height > maxHeight {
		panic(Failure{ErrCorrupt})
	}
	t.top, t.height = top, height
}

// appendElements appends one item per encoded element to items.
func appendElements(items []item, elements [][]byte) []item {
	items = slices.Grow(items, len(elements))
	for _, e := range elements {
		items = append(items, item{e, 1, int32(len(e))})
	}
	return items
}

// spliceLeaf appends to dst the items of a leaf after edits, whose positions are relative to the leaf.
func spliceLeaf(dst, items []item, edits []treeEdit) []item {
	at := 0
	dst = slices.Grow(dst, len(items)+len(edits))
	for _, ed := range edits {
		dst = appendElements(append(dst, items[at:ed.from]...), ed.with)
		at = ed.to
	}
	return append(dst, items[at:]...)
}

// spliceNode returns the items of a node after edits, whose positions are relative to the node. The result may be too
// large or too small for one page.
func (t *tree) spliceNode(items []item, height int, edits []treeEdit, grows growth) []item {
	if height == 0 {
		return spliceLeaf(nil, items, edits)
	}
	out := make([]item, 0, len(items)+2)
	var run []item // the contents of consecutive changed children, not yet written
	mergeable := func(ref *item) bool {
		needsMerge := grows == anywhere && len(run) > 0 && nodeSize(run) < minPageSize
		return needsMerge && (height > 1 || !isLargeElement(ref))
	}
	take := func(ref *item) []item {
		below := t.child(ref, height)
		t.pages.Drop(ref.secret())
		return below
	}
	// flush writes run. A small run is first merged with the preceding page.
	flush := func() {
		if last := len(out) - 1; last >= 0 && mergeable(&out[last]) {
			run = append(take(&out[last]), run...)
			out = out[:last]
		}
		out, run = t.write(out, run, height-1, grows), run[:0]
	}
	first := 0
	for i := range items {
		ref, n := &items[i], int(items[i].n)
		isUnaffected := i < len(items)-1 && (len(edits) == 0 || edits[0].from >= first+n)
		if isUnaffected && len(run) == 0 { // This shortcut applies to most children.
			out = append(out, *ref)
			first += n
			continue
		}
		var own []treeEdit
		own, edits = editsWithin(edits, first, first+n, i == len(items)-1)
		first += n
		switch {
		case len(own) == 1 && own[0].to-own[0].from == n && len(own[0].with) == 0:
			t.eachPage(items[i:i+1], height, t.pages.Drop)
		case height == 1 && isLargeElement(ref):
			// Insert around a large element, or replace it, without reading or rewriting its page.
			kept := true
			for ; len(own) > 0 && own[0].from == 0; own = own[1:] {
				run, kept = appendElements(run, own[0].with), kept && own[0].to == 0
			}
			if kept {
				flush()
				out = append(out, *ref)
			} else {
				t.pages.Drop(ref.secret())
			}
			for _, ed := range own {
				run = appendElements(run, ed.with)
			}
		case len(own) > 0 || mergeable(ref):
			if height == 1 {
				run = spliceLeaf(run, take(ref), own)
			} else if below := t.spliceNode(take(ref), height-1, own, grows); len(run) == 0 {
				run = below
			} else {
				run = append(run, below...)
			}
		default:
			flush()
			out = append(out, *ref)
		}
	}
	flush()
	return out
}

// isLargeElement reports whether ref, a reference to a leaf, stands for a single element that fills most of a page.
func isLargeElement(ref *item) bool { return ref.n == 1 && ref.bytes > pageSize-minPageSize }

// editsWithin splits off the edits of the child that holds positions [first, end), and makes their positions relative
// to that child. An edit that extends beyond end is divided, in place. The last child also gets insertions at end.
func editsWithin(edits []treeEdit, first, end int, last bool) (own, rest []treeEdit) {
	for len(edits) > 0 && (edits[0].from < end || last) {
		ed := edits[0]
		own = append(own, treeEdit{ed.from - first, min(ed.to, end) - first, ed.with})
		if ed.to > end {
			edits[0] = treeEdit{from: end, to: ed.to}
			break
		}
		edits = edits[1:]
	}
	return own, edits
}

// split divides items into nodes that fit into a page each. The nodes have similar sizes if grows is anywhere.
// Otherwise all nodes are full, except for the node at the end where the tree grows.
func split(items []item, grows growth) (nodes [][]item) {
	if grows == atFront {
		for len(items) > 0 {
			k := len(items) - 1
			for size := len(items[k].raw); k > 0 && size+len(items[k-1].raw) <= pageSize; k-- {
				size += len(items[k-1].raw)
			}
			nodes = append(nodes, items[k:])
			items = items[:k]
		}
		slices.Reverse(nodes)
		return nodes
	}
	for left := nodeSize(items); len(items) > 0; {
		goal := pageSize
		if grows == anywhere {
			goal = left / ((left + pageSize - 1) / pageSize)
		}
		k, size := 1, len(items[0].raw)
		for ; k < len(items) && size < goal && size+len(items[k].raw) <= pageSize; k++ {
			size += len(items[k].raw)
		}
		nodes = append(nodes, items[:k])
		items = items[k:]
		left -= size
	}
	return nodes
}

// write stores items in pages of the given height, and appends the pages' references to refs.
func (t *tree) write(refs, items []item, height int, grows growth) []item {
	for _, node := range split(items, grows) {
		page := make([]byte, 0, nodeSize(node))
		for i := range node {
			page = append(page, node[i].raw...)
		}
		n, total := totals(node)
		secret, prefix := t.pages.Put(page), t.firstKeyPrefix(node, height)
		raw := append(make([]byte, 0, len(secret)+10+len(prefix)), secret[:]...)
		raw = appendText(binary.AppendUvarint(binary.AppendUvarint(raw, uint64(n)), uint64(total)), prefix)
		refs = append(refs, item{raw, int32(n), int32(total)})
	}
	return refs
}

// firstKeyPrefix returns the key prefix for the reference to a page that consists of items. The prefix is slightly
// longer than what the keys of a leaf have in common, so that it usually differs from the keys of other leaves.
func (t *tree) firstKeyPrefix(items []item, height int) []byte {
	switch {
	case height > 0:
		return items[0].keyPrefix()
	case t.order == nil:
		return nil
	}
	first, last := t.order(nil, items[0].raw), t.order(nil, items[len(items)-1].raw)
	common := 0
	for common < min(len(first), len(last)) && first[common] == last[common] {
		common++
	}
	return first[:min(max(common+2, t.minKey+1), maxKeyPrefix, len(first))]
}
