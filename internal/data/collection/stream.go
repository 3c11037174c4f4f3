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
	a.Seq++
	if a.Seq == 0 {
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
// A large stream keeps its entries and pending entries in pages instead (stream_root.go). The flat encoding is:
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

	flat  flatEntries  // the entries, unless the stream is paged
	paged *pagedStream // nil if the stream is flat
}

// An entryList holds the entries of a stream in ID order. An entry's index counts from 0, the oldest entry.
type entryList interface {
	// summary describes the list without reading any entries.
	summary() entrySummary
	// search returns the number of entries whose ID is less than id.
	search(id ID) int
	// slice returns the entries at indexes [i, j), which must be a valid, non-empty range.
	slice(i, j int) []Entry
	// find returns the entries with the given IDs, and omits IDs that are not in the list.
	find(ids []ID) map[ID]Entry
	// add appends an entry whose ID is greater than all IDs in the list.
	add(id ID, texts [][]byte)
	// remove removes the given entries, which find has returned.
	remove(entries map[ID]Entry)
	// trim removes the n oldest entries. n must be between 1 and the length of the list.
	trim(n int)
}

// An entrySummary describes an entryList.
type entrySummary struct {
	n          int // number of entries
	size       int // total encoded size of the entries in bytes
	first, top ID  // IDs of the oldest and the newest entry, or zero if there are no entries
}

func (s *Stream) list() entryList {
	if s.paged != nil {
		return &s.paged.entries
	}
	return &s.flat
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
	if len(r.b) > 0 && r.b[0] < 0x80 {
		u := r.b[0]
		r.b = r.b[1:]
		return uint64(u)
	}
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

// appendEntry appends the encoding of an entry to dst. texts holds alternating fields and values.
func appendEntry(dst []byte, id ID, texts [][]byte) []byte {
	dst = binary.AppendUvarint(appendID(dst, id), uint64(len(texts)))
	for _, text := range texts {
		dst = appendText(dst, text)
	}
	return dst
}

// OpenStream validates and decodes the flat stream in value, which may be untrusted. An empty value yields a new, empty
// stream.
func OpenStream(value []byte) (*Stream, error) {
	s := new(Stream)
	if len(value) == 0 {
		return s, nil
	}
	r := reader{b: value[1:]}
	s.Last = r.id()
	s.Deleted = r.id()
	s.Added = r.number()
	if !s.flat.open(r.text()) {
		return nil, ErrCorrupt
	}
	for len(r.b) > 0 && !r.corrupt {
		g := r.group()
		if n := len(s.Groups); n > 0 && string(g.Name) <= string(s.Groups[n-1].Name) {
			return nil, ErrCorrupt
		}
		s.Groups = append(s.Groups, g)
	}
	if value[0] != version || r.corrupt || s.Top().Compare(s.Last) > 0 {
		return nil, ErrCorrupt
	}
	return s, nil
}

// GroupsSize returns how many bytes of the flat stream or root in value belong to consumer groups. Callers use it to
// estimate the memory that opening the stream will allocate.
func GroupsSize(value []byte) int {
	r := reader{b: value[min(1, len(value)):]}
	r.id()     // Stream.Last
	r.id()     // Stream.Deleted
	r.number() // Stream.Added
	if IsRoot(value) {
		r.id()     // the ID of the first entry
		r.id()     // the ID of the last entry
		r.number() // pagedStream.lists
		r.number() // the height of the entry tree
		r.text()   // the top node of the entry tree
		r.number() // the height of the pending tree
	}
	r.text() // the entries of a flat stream, or the top node of the pending tree
	return len(r.b)
}

// Value returns the flat encoding of s in a new slice. If s is paged, Value reads all of its pages.
func (s *Stream) Value() []byte {
	entries := s.flat.b
	if s.paged != nil {
		entries = s.paged.entries.flatten()
	}
	value := make([]byte, 0, len(entries)+64)
	value = appendID(appendID(append(value, version), s.Last), s.Deleted)
	value = appendText(binary.AppendUvarint(value, s.Added), entries)
	for _, g := range s.Groups {
		value = g.append(value)
	}
	return value
}

// Len returns the number of entries in the stream.
func (s *Stream) Len() int { return s.list().summary().n }

// Size returns the total encoded size of the stream's entries in bytes.
func (s *Stream) Size() int { return s.list().summary().size }

// First returns the ID of the first entry, or the zero ID if the stream is empty.
func (s *Stream) First() ID { return s.list().summary().first }

// Top returns the ID of the last entry, or the zero ID if the stream is empty.
func (s *Stream) Top() ID { return s.list().summary().top }

// Before returns the number of entries whose ID is less than id.
func (s *Stream) Before(id ID) int64 {
	switch all := s.list().summary(); {
	case id.Compare(all.first) <= 0:
		return 0
	case id.Compare(all.top) > 0:
		return int64(all.n)
	case id == all.top:
		return int64(all.n - 1)
	}
	return int64(s.list().search(id))
}

// Span returns the index range [i, j) of up to limit entries whose IDs are between from and to, inclusive. A limit of 0
// means no limit. If backwards is true, the limit selects the newest matching entries instead of the oldest.
func (s *Stream) Span(from, to ID, limit int64, backwards bool) (i, j int) {
	i, j = int(s.Before(from)), s.Len()
	if to != MaxID {
		j = int(s.Before(to.Next()))
	}
	switch {
	case i >= j:
		return 0, 0
	case limit <= 0 || limit >= int64(j-i):
		return i, j
	case backwards:
		return j - int(limit), j
	}
	return i, i + int(limit)
}

// Slice returns the entries at indexes [i, j).
func (s *Stream) Slice(i, j int) []Entry {
	if i >= j {
		return nil
	}
	return s.list().slice(i, j)
}

// Range returns up to limit entries whose IDs are between from and to, inclusive. A limit of 0 means no limit. If
// backwards is true, Range returns the last matching entries, newest first.
func (s *Stream) Range(from, to ID, limit int64, backwards bool) []Entry {
	all := s.Slice(s.Span(from, to, limit, backwards))
	if backwards {
		slices.Reverse(all)
	}
	return all
}

// StreamChunk is the maximum number of entries, or of pending entries, that an iterator of a stream decodes at a time.
const StreamChunk = 8192

// Entries returns an iterator over the entries at indexes [i, j). It yields the newest first if backwards is true.
func (s *Stream) Entries(i, j int, backwards bool) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for i, j := i, j; i < j; {
			var chunk []Entry
			if n := min(j-i, StreamChunk); backwards {
				chunk, j = s.Slice(j-n, j), j-n
				slices.Reverse(chunk)
			} else {
				chunk, i = s.Slice(i, i+n), i+n
			}
			for _, e := range chunk {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// All returns an iterator over the stream's entries, in ID order.
func (s *Stream) All() iter.Seq[Entry] { return s.Entries(0, s.Len(), false) }

// Find returns the entries with the given IDs. IDs that are not in the stream are absent from the result.
func (s *Stream) Find(ids []ID) map[ID]Entry { return s.list().find(ids) }

// Add appends an entry to the stream. id must be greater than all existing IDs, and texts holds alternating fields and
// values.
func (s *Stream) Add(id ID, texts [][]byte) {
	s.list().add(id, texts)
	s.Last = id
	s.Added++
}

// Delete removes the entries with the given IDs, and returns the number of entries removed.
func (s *Stream) Delete(ids []ID) int {
	found := s.Find(ids)
	if len(found) == 0 {
		return 0
	}
	for id := range found {
		if id.Compare(s.Deleted) > 0 {
			s.Deleted = id
		}
	}
	s.list().remove(found)
	return len(found)
}

// Trim removes the n oldest entries.
func (s *Stream) Trim(n int64) {
	if n > 0 {
		s.list().trim(int(n))
	}
}
