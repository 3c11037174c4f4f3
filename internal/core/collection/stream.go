package collection

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"
)

// An ID names an entry of a stream: a time in ms, and a number for those of the same one.
type ID struct{ MS, Seq uint64 }

// MaxID is the last ID that there can be.
var MaxID = ID{math.MaxUint64, math.MaxUint64}

// Compare says which of two IDs comes first.
func (a ID) Compare(b ID) int {
	if n := cmp.Compare(a.MS, b.MS); n != 0 {
		return n
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// Next is the ID that follows; the first one follows [MaxID].
func (a ID) Next() ID {
	if a.Seq++; a.Seq == 0 {
		a.MS++
	}
	return a
}

// Previous is the ID before; that before the first one is [MaxID].
func (a ID) Previous() ID {
	if a.Seq == 0 {
		a.MS--
	}
	a.Seq--
	return a
}

// String writes an ID as Redis does.
func (a ID) String() string {
	return strconv.FormatUint(a.MS, 10) + "-" + strconv.FormatUint(a.Seq, 10)
}

// A Stream is the value of a record of that type: entries in the order of their IDs, and the groups that read them. It
// shares the value's memory. Unlike a [Collection] it can be changed; the value is then made anew.
//
//	byte 1
//	the last ID, the greatest ID deleted, how many entries were ever added
//	uvarint length of all entries; each: its ID, uvarint number of texts, and for each of them uvarint length, text
//	groups to the end, by name:
//	    uvarint length, name; the last ID read, how many entries were read + 1 (0: unknown)
//	    uvarint number of consumers, by name; each: uvarint length, name, when it was seen
//	    uvarint number of pending entries, by ID; each: its ID, the consumer's place, when and how often delivered
//
// An ID is two uvarints, as are all numbers; times are in ms since 1970. A stream without entries has a value too.
type Stream struct {
	Last    ID     // that was given to an entry
	Deleted ID     // the greatest one of those deleted by themselves
	Added   uint64 // entries there ever were
	Groups  []*Group

	entries []byte
	own     bool // entries has its own memory, and not the value's
	n       int
	top     ID // of the last entry
}

// An Entry is one of a stream: fields, each with its value behind it.
type Entry struct {
	ID    ID
	Len   int // how many texts there are
	texts []byte
}

// Texts goes through the fields and values.
func (e Entry) Texts() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for r := (reader{b: e.texts}); len(r.b) > 0; {
			if !yield(r.text()) {
				return
			}
		}
	}
}

// A reader takes a value apart. What it finds behind the value's end is 0, and then the value is broken.
type reader struct {
	b       []byte
	corrupt bool
}

func (r *reader) number() uint64 {
	u, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.corrupt = nil, true
		return 0
	}
	r.b = r.b[n:]
	return u
}

func (r *reader) id() ID { return ID{r.number(), r.number()} }

func (r *reader) text() []byte {
	n := r.number()
	if n > uint64(len(r.b)) {
		r.b, r.corrupt = nil, true
		return nil
	}
	text := r.b[:n:n]
	r.b = r.b[n:]
	return text
}

func (r *reader) entry() Entry {
	e := Entry{ID: r.id()}
	n := r.number()
	if n > uint64(len(r.b)) {
		r.b, r.corrupt = nil, true
		return e
	}
	e.Len, e.texts = int(n), r.b
	for range n {
		r.text()
	}
	e.texts = e.texts[:len(e.texts)-len(r.b)]
	return e
}

func appendID(dst []byte, id ID) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, id.MS), id.Seq)
}

func appendText(dst, text []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// OpenStream checks the value of a record, which may come from anybody. No value is a new stream.
func OpenStream(value []byte) (*Stream, error) {
	s := new(Stream)
	if len(value) == 0 {
		return s, nil
	}
	r := reader{b: value[1:]}
	s.Last, s.Deleted, s.Added, s.entries = r.id(), r.id(), r.number(), r.text()
	all := reader{b: s.entries}
	for ; len(all.b) > 0; s.n++ {
		e := all.entry()
		if e.ID.Compare(s.top) <= 0 {
			return nil, ErrCorrupt
		}
		s.top = e.ID
	}
	for len(r.b) > 0 && !r.corrupt {
		g := r.group()
		if n := len(s.Groups); n > 0 && string(g.Name) <= string(s.Groups[n-1].Name) {
			return nil, ErrCorrupt
		}
		s.Groups = append(s.Groups, g)
	}
	if value[0] != version || r.corrupt || all.corrupt || s.top.Compare(s.Last) > 0 {
		return nil, ErrCorrupt
	}
	return s, nil
}

// GroupsSize returns how many bytes of a stream's value are consumer groups, which OpenStream decodes into new memory.
func GroupsSize(value []byte) int {
	r := reader{b: value[min(1, len(value)):]}
	_, _, _, _ = r.id(), r.id(), r.number(), r.text()
	return len(r.b)
}

// Value makes the value.
func (s *Stream) Value() []byte {
	value := make([]byte, 0, len(s.entries)+64)
	value = appendID(appendID(append(value, version), s.Last), s.Deleted)
	value = appendText(binary.AppendUvarint(value, s.Added), s.entries)
	for _, g := range s.Groups {
		value = g.append(value)
	}
	return value
}

// Len is how many entries there are.
func (s *Stream) Len() int { return s.n }

// Size is how many bytes all entries have.
func (s *Stream) Size() int { return len(s.entries) }

// First is the ID of the first entry, the zero ID if there is none.
func (s *Stream) First() ID {
	if s.n == 0 {
		return ID{}
	}
	r := reader{b: s.entries}
	return r.id()
}

// Top is the ID of the last entry, the zero ID if there is none.
func (s *Stream) Top() ID { return s.top }

// All goes through the entries.
func (s *Stream) All() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for r := (reader{b: s.entries}); len(r.b) > 0; {
			if !yield(r.entry()) {
				return
			}
		}
	}
}

// Range has the entries between two IDs, which belong to them: the first ones, or the last ones backwards. 0 is no
// bound.
func (s *Stream) Range(from, to ID, limit int64, backwards bool) (all []Entry) {
	for e := range s.All() {
		if e.ID.Compare(to) > 0 || !backwards && limit > 0 && int64(len(all)) == limit {
			break
		}
		if e.ID.Compare(from) < 0 {
			continue
		}
		if n := int64(len(all)); backwards && limit > 0 && n/2 >= limit { // so that few are kept
			all = append(all[:0], all[n-limit:]...)
		}
		all = append(all, e)
	}
	if backwards {
		slices.Reverse(all)
		if limit > 0 {
			all = all[:min(int64(len(all)), limit)]
		}
	}
	return all
}

// Find finds entries by their IDs.
func (s *Stream) Find(ids []ID) map[ID]Entry {
	wanted, found := make(map[ID]bool, len(ids)), make(map[ID]Entry)
	for _, id := range ids {
		wanted[id] = true
	}
	for e := range s.All() {
		if len(found) == len(wanted) {
			break
		}
		if wanted[e.ID] {
			found[e.ID] = e
		}
	}
	return found
}

// Add adds an entry behind the others.
func (s *Stream) Add(id ID, texts [][]byte) {
	if !s.own {
		s.entries, s.own = slices.Clip(s.entries), true
	}
	s.entries = binary.AppendUvarint(appendID(s.entries, id), uint64(len(texts)))
	for _, text := range texts {
		s.entries = appendText(s.entries, text)
	}
	s.top, s.Last = id, id
	s.n++
	s.Added++
}

// Delete deletes entries, and says how many there were.
func (s *Stream) Delete(ids []ID) int {
	found := s.Find(ids)
	if len(found) == 0 {
		return 0
	}
	left := make([]byte, 0, len(s.entries))
	s.top = ID{}
	for r := (reader{b: s.entries}); len(r.b) > 0; {
		from := r.b
		e := r.entry()
		if _, gone := found[e.ID]; gone {
			if e.ID.Compare(s.Deleted) > 0 {
				s.Deleted = e.ID
			}
			continue
		}
		left, s.top = append(left, from[:len(from)-len(r.b)]...), e.ID
	}
	s.entries, s.own = left, true
	s.n -= len(found)
	return len(found)
}

// Before is how many entries there are before an ID.
func (s *Stream) Before(id ID) (n int64) {
	for e := range s.All() {
		if e.ID.Compare(id) >= 0 {
			break
		}
		n++
	}
	return n
}

// Trim deletes the first entries.
func (s *Stream) Trim(n int64) {
	r := reader{b: s.entries}
	for range n {
		r.entry()
	}
	s.entries = r.b
	if s.n -= int(n); s.n == 0 {
		s.top = ID{}
	}
}
