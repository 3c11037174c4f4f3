package collection

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"
)

// An ID identifies a stream entry. MS is a Unix time in milliseconds, and Seq distinguishes entries with the same time.
type ID struct{ MS, Seq uint64 }

// MaxID is the greatest possible stream ID.
var MaxID = ID{math.MaxUint64, math.MaxUint64}

// Compare returns -1, 0 or +1 if a is less than, equal to or greater than b.
func (a ID) Compare(b ID) int {
	if n := cmp.Compare(a.MS, b.MS); n != 0 {
		return n
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// Next returns the smallest ID that is greater than a. [MaxID] wraps around to the zero ID.
func (a ID) Next() ID {
	if a.Seq++; a.Seq == 0 {
		a.MS++
	}
	return a
}

// Previous returns the greatest ID that is less than a. The zero ID wraps around to [MaxID].
func (a ID) Previous() ID {
	if a.Seq == 0 {
		a.MS--
	}
	a.Seq--
	return a
}

// String formats the ID as Redis does: "<ms>-<seq>".
func (a ID) String() string {
	return strconv.FormatUint(a.MS, 10) + "-" + strconv.FormatUint(a.Seq, 10)
}

// A Stream is a decoded Redis stream: its entries in ID order, and its consumer groups. It points into the encoded
// value that it was opened from. Unlike a [Collection], a Stream can be modified. [Stream.Value] then encodes it again.
// The encoding is:
//
//	version byte 1
//	last ID, greatest deleted ID, number of entries ever added
//	total size of the entries; per entry: ID, number of strings, and each string's length and bytes
//	the groups, sorted by name, up to the end of the value; per group:
//	    name length, name, last delivered ID, number of entries read + 1 (0 means unknown)
//	    number of consumers; per consumer, sorted by name: name length, name, time last seen
//	    number of pending entries; per entry, sorted by ID: ID, consumer index, delivery time, delivery count
//
// All numbers are uvarints, and an ID is two uvarints. Times are in Unix milliseconds. A stream without entries still
// has an encoded value.
type Stream struct {
	Last    ID     // Last is the most recently assigned entry ID, even if that entry has been deleted.
	Deleted ID     // Deleted is the greatest entry ID that XDEL has removed. Trimming does not change it.
	Added   uint64 // number of entries ever added
	Groups  []*Group

	entries []byte
	// own is true once the entries field has been copied. Until then it points into the stored value, and must not be
	// appended to.
	own bool
	n   int
	top ID // ID of the last remaining entry
}

// An Entry is one entry of a stream: an ID and a list of alternating fields and values.
type Entry struct {
	ID    ID
	Len   int // number of strings, counting both fields and values
	texts []byte
}

// Texts returns an iterator over the entry's alternating fields and values.
func (e Entry) Texts() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for r := (reader{b: e.texts}); len(r.b) > 0; {
			if !yield(r.text()) {
				return
			}
		}
	}
}

// A reader decodes an encoded stream. A read past the end of the input returns a zero value and sets the field corrupt.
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

// OpenStream validates and decodes value, which may be untrusted. An empty value yields a new, empty stream.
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

// GroupsSize returns how many bytes of the encoded stream in value belong to consumer groups. Callers use it to
// estimate the memory that [OpenStream] will allocate.
func GroupsSize(value []byte) int {
	r := reader{b: value[min(1, len(value)):]}
	_, _, _, _ = r.id(), r.id(), r.number(), r.text()
	return len(r.b)
}

// Value returns the encoding of s in a new slice.
func (s *Stream) Value() []byte {
	value := make([]byte, 0, len(s.entries)+64)
	value = appendID(appendID(append(value, version), s.Last), s.Deleted)
	value = appendText(binary.AppendUvarint(value, s.Added), s.entries)
	for _, g := range s.Groups {
		value = g.append(value)
	}
	return value
}

// Len returns the number of entries in the stream.
func (s *Stream) Len() int { return s.n }

// Size returns the total encoded size of the stream's entries in bytes.
func (s *Stream) Size() int { return len(s.entries) }

// First returns the ID of the first entry, or the zero ID if the stream is empty.
func (s *Stream) First() ID {
	if s.n == 0 {
		return ID{}
	}
	r := reader{b: s.entries}
	return r.id()
}

// Top returns the ID of the last entry, or the zero ID if the stream is empty.
func (s *Stream) Top() ID { return s.top }

// All returns an iterator over the stream's entries, in ID order.
func (s *Stream) All() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for r := (reader{b: s.entries}); len(r.b) > 0; {
			if !yield(r.entry()) {
				return
			}
		}
	}
}

// Range returns up to limit entries whose IDs are between from and to, inclusive. A limit of 0 means no limit. If
// backwards is true, Range returns the last matching entries, newest first.
func (s *Stream) Range(from, to ID, limit int64, backwards bool) (all []Entry) {
	for e := range s.All() {
		if e.ID.Compare(to) > 0 || !backwards && limit > 0 && int64(len(all)) == limit {
			break
		}
		if e.ID.Compare(from) < 0 {
			continue
		}
		// When reading backwards, only the newest entries are returned. To bound memory use, drop the older ones
		// whenever twice the limit has been collected.
		if n := int64(len(all)); backwards && limit > 0 && n/2 >= limit {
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

// Find returns the entries with the given IDs. IDs that are not in the stream are absent from the result.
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

// Add appends an entry to the stream. id must be greater than all existing IDs, and texts holds alternating fields and
// values.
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

// Delete removes the entries with the given IDs, and returns the number of entries removed.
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

// Before returns the number of entries whose ID is less than id.
func (s *Stream) Before(id ID) (n int64) {
	for e := range s.All() {
		if e.ID.Compare(id) >= 0 {
			break
		}
		n++
	}
	return n
}

// Trim removes the n oldest entries.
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
