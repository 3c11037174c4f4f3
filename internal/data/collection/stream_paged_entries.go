package collection

import (
	"encoding/binary"
	"slices"
)

// idKeySize is the length in bytes of the order key of an ID.
const idKeySize = 16

// appendIDKey appends the order key of id to dst. The byte order of such keys is the order of their IDs.
func appendIDKey(dst []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.MS), id.Seq)
}

// entryLayout describes the entry tree of a paged stream, whose elements are entries in the flat encoding.
var entryLayout = &layout{
	size: func(b []byte) int {
		r := reader{b: b}
		r.entry()
		return r.consumed(b)
	},
	order: func(dst, element []byte) []byte {
		r := reader{b: element}
		return appendIDKey(dst, r.id())
	},
	minKey: idKeySize,
}

// consumed returns how many bytes r has read since its input was start, or 0 if the input is corrupt.
func (r *reader) consumed(start []byte) int {
	if r.corrupt {
		return 0
	}
	return len(start) - len(r.b)
}

// pagedEntries is the entryList of a paged stream.
type pagedEntries struct {
	tree *tree
	// first and top are the IDs of the oldest and the newest entry. The root stores them, so that a client that polls
	// for new entries reads no page.
	first, top ID
}

// decodeEntry decodes an element of the entry tree.
func decodeEntry(element []byte) Entry {
	r := reader{b: element}
	return r.entry()
}

func (p *pagedEntries) summary() entrySummary {
	return entrySummary{n: p.tree.len(), size: p.tree.size(), first: p.first, top: p.top}
}

func (p *pagedEntries) search(id ID) int { return p.locate([]ID{id})[0].index }

// locate looks up the given IDs in the tree.
func (p *pagedEntries) locate(ids []ID) []location {
	keys := make([][]byte, len(ids))
	for i, id := range ids {
		keys[i] = appendIDKey(make([]byte, 0, idKeySize), id)
	}
	return p.tree.locate(keys)
}

func (p *pagedEntries) slice(i, j int) []Entry {
	all := make([]Entry, 0, j-i)
	for _, element := range p.tree.slice(i, j) {
		all = append(all, decodeEntry(element))
	}
	return all
}

func (p *pagedEntries) find(ids []ID) map[ID]Entry {
	found := make(map[ID]Entry, len(ids))
	for i, at := range p.locate(ids) {
		if at.element != nil {
			found[ids[i]] = decodeEntry(at.element)
		}
	}
	return found
}

func (p *pagedEntries) add(id ID, texts [][]byte) {
	n := p.tree.len()
	p.top = id
	if n == 0 {
		p.first = id
	}
	p.tree.splice(treeEdit{from: n, to: n, with: [][]byte{appendEntry(nil, id, texts)}})
}

func (p *pagedEntries) remove(entries map[ID]Entry) {
	ids := make([]ID, 0, len(entries))
	for id := range entries {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, ID.Compare)
	var edits []treeEdit
	for _, at := range p.locate(ids) {
		edits = appendEdit(edits, at, nil)
	}
	p.tree.splice(edits...)
	if ids[0] == p.first {
		p.first = p.idAt(0)
	}
	if ids[len(ids)-1] == p.top {
		p.top = p.idAt(p.tree.len() - 1)
	}
}

// appendEdit appends an edit that stores element at the location at, or that removes the element there if element is
// nil. It extends the last edit if the two are adjacent, so that a page that becomes empty is simply dropped.
func appendEdit(edits []treeEdit, at location, element []byte) []treeEdit {
	if n := len(edits); n == 0 || edits[n-1].to != at.index {
		edits = append(edits, treeEdit{from: at.index, to: at.index})
	}
	last := &edits[len(edits)-1]
	if at.element != nil {
		last.to++
	}
	if element != nil {
		last.with = append(last.with, element)
	}
	return edits
}

func (p *pagedEntries) trim(n int) {
	p.tree.splice(treeEdit{to: n})
	p.first = p.idAt(0)
	if p.tree.len() == 0 {
		p.top = ID{}
	}
}

// idAt returns the ID of the entry at index i, or the zero ID if the list is empty.
func (p *pagedEntries) idAt(i int) ID {
	if p.tree.len() == 0 {
		return ID{}
	}
	return decodeEntry(p.tree.slice(i, i+1)[0]).ID
}

// flatten returns all entries in the flat encoding.
func (p *pagedEntries) flatten() []byte {
	b := make([]byte, 0, p.tree.size())
	for _, element := range p.tree.all() {
		b = append(b, element...)
	}
	var f flatEntries
	mustBeValid(f.open(b) && f.first == p.first && f.top == p.top)
	return b
}
