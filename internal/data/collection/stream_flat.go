package collection

import "slices"

// flatEntries is the entryList of a flat stream: the encoded entries, one after the other. Its searches are linear.
type flatEntries struct {
	b []byte
	// own is true once b has been copied. Until then b points into the stored value, and must not be appended to.
	own        bool
	n          int
	first, top ID
}

// open makes f a view of the encoded entries in b, and reports whether they are well-formed and in ascending order.
func (f *flatEntries) open(b []byte) bool {
	*f = flatEntries{b: b}
	r := reader{b: b}
	for len(r.b) > 0 {
		e := r.entry()
		if e.ID.Compare(f.top) <= 0 {
			return false
		}
		f.count(e.ID)
	}
	return !r.corrupt
}

// count updates the length and the bounds for an entry that has been appended to f.b.
func (f *flatEntries) count(id ID) {
	if f.n == 0 {
		f.first = id
	}
	f.n, f.top = f.n+1, id
}

func (f *flatEntries) summary() entrySummary {
	return entrySummary{n: f.n, size: len(f.b), first: f.first, top: f.top}
}

// from returns a reader that is positioned at the entry with index i.
func (f *flatEntries) from(i int) reader {
	r := reader{b: f.b}
	for range i {
		r.entry()
	}
	return r
}

func (f *flatEntries) search(id ID) (n int) {
	for r := f.from(0); len(r.b) > 0 && r.entry().ID.Compare(id) < 0; {
		n++
	}
	return n
}

func (f *flatEntries) slice(i, j int) []Entry {
	r, all := f.from(i), make([]Entry, j-i)
	for k := range all {
		all[k] = r.entry()
	}
	return all
}

func (f *flatEntries) find(ids []ID) map[ID]Entry {
	wanted, found := make(map[ID]bool, len(ids)), make(map[ID]Entry)
	for _, id := range ids {
		wanted[id] = true
	}
	for r := f.from(0); len(r.b) > 0 && len(found) < len(wanted); {
		if e := r.entry(); wanted[e.ID] {
			found[e.ID] = e
		}
	}
	return found
}

func (f *flatEntries) add(id ID, texts [][]byte) {
	if !f.own {
		f.b, f.own = slices.Clip(f.b), true
	}
	f.b = appendEntry(f.b, id, texts)
	f.count(id)
}

func (f *flatEntries) remove(entries map[ID]Entry) {
	r := f.from(0)
	*f = flatEntries{b: make([]byte, 0, len(f.b)), own: true}
	for len(r.b) > 0 {
		start := r.b
		e := r.entry()
		if _, gone := entries[e.ID]; !gone {
			f.b = append(f.b, start[:len(start)-len(r.b)]...)
			f.count(e.ID)
		}
	}
}

func (f *flatEntries) trim(n int) {
	r := f.from(n)
	f.b = r.b
	f.n -= n
	if f.n == 0 {
		f.first, f.top = ID{}, ID{}
	} else {
		f.first = r.id()
	}
}
