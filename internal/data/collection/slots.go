package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/distcache/distcache/wire"
)

// A Slot is the editable state of one key in a hash, set or sorted set. The field Has is initially true if the key
// exists. To change the collection, modify the fields Has, Value or Score, and then call [Slots.Value].
type Slot struct {
	Element
	Has bool

	had   bool
	score float64 // score is the member's score before any edits.
	// from and to are the start and end offsets, in bytes, of the original element in the encoded collection.
	from, to int
	stored   []byte // stored is the encoding of the original element. It is set only in a paged collection.
}

// Slots holds a pending edit of several keys of one hash, set or sorted set, with one [Slot] per key. The keys are
// looked up together, and [Slots.Value] applies all their changes at once.
type Slots struct {
	Each []*Slot // one slot per requested key; duplicate keys share a slot

	c   *Collection
	all []Slot // one slot per distinct key
}

// maxLinearSlots is the number of requested keys up to which [Collection.Slots] compares each element with every key.
// With more keys, it puts the keys in a map.
const maxLinearSlots = 16

// Slots looks up keys together, and returns an editable slot for each key.
func (c *Collection) Slots(keys [][]byte) *Slots {
	s := &Slots{c: c, all: make([]Slot, 0, len(keys)), Each: make([]*Slot, len(keys))}
	find := func(key []byte) *Slot {
		for i := range s.all {
			if string(s.all[i].Key) == string(key) {
				return &s.all[i]
			}
		}
		return nil
	}
	if len(keys) > maxLinearSlots {
		byKey := make(map[string]*Slot, len(keys))
		find = func(key []byte) *Slot { return byKey[string(key)] }
		for _, key := range keys {
			if byKey[string(key)] == nil {
				byKey[string(key)] = s.add(key)
			}
		}
	}
	for i, key := range keys {
		slot := find(key)
		if slot == nil {
			slot = s.add(key)
		}
		s.Each[i] = slot
	}
	if c.paged != nil {
		c.paged.lookUp(s.all)
		return s
	}
	for at, left := 1, len(s.all); at < len(c.b) && left > 0; {
		e, next := c.element(at)
		if slot := find(e.Key); slot != nil && !slot.had {
			*slot = Slot{Element: e, Has: true, had: true, score: e.Score, from: at, to: next}
			left--
		}
		at = next
	}
	return s
}

// add appends a new [Slot] for key and returns a pointer to it. s.all is preallocated for all keys, so the append does
// not invalidate earlier pointers.
func (s *Slots) add(key []byte) *Slot {
	s.all = append(s.all, Slot{Element: Element{Key: key}})
	return &s.all[len(s.all)-1]
}

// Value returns a new encoded collection that includes the changes made to the slots. It returns nil if no elements
// remain.
func (s *Slots) Value() []byte {
	if s.c.paged != nil {
		return s.c.paged.apply(s.all)
	}
	kind := s.c.kind
	edits, added := make([]edit, 0, len(s.all)+1), make([]Element, 0, len(s.all))
	for i := range s.all {
		slot := &s.all[i]
		moved := kind == wire.TypeSortedSet && slot.Score != slot.score
		switch {
		case slot.had && (!slot.Has || moved):
			edits = append(edits, edit{from: slot.from, to: slot.to})
		case slot.had && kind == wire.TypeHash:
			edits = append(edits, edit{from: slot.from, to: slot.to, with: []Element{slot.Element}})
		}
		if slot.Has && (!slot.had || moved) {
			added = append(added, slot.Element)
		}
	}
	switch {
	case len(added) == 0:
	case kind == wire.TypeSortedSet:
		edits = s.c.insert(edits, added)
	default:
		edits = append(edits, edit{from: len(s.c.b), to: len(s.c.b), with: added})
	}
	slices.SortFunc(edits, func(a, b edit) int { return cmp.Or(a.from-b.from, a.to-b.to) })
	return s.c.splice(edits)
}

// insert appends to edits one insertion for each new member of the sorted set c, at the position that keeps the set in
// order. added holds the new members.
func (c *Collection) insert(edits []edit, added []Element) []edit {
	slices.SortFunc(added, Compare)
	for at := 1; at < len(c.b) && len(added) > 0; {
		bits := binary.BigEndian.Uint64(c.b[at:])
		key, next := c.text(at + scoreSize)
		n := 0
		for ; n < len(added); n++ {
			if own := bitsOf(added[n].Score); own > bits || own == bits && bytes.Compare(added[n].Key, key) > 0 {
				break
			}
		}
		if n > 0 {
			edits = append(edits, edit{from: at, to: at, with: added[:n]})
			added = added[n:]
		}
		at = next
	}
	return append(edits, edit{from: len(c.b), to: len(c.b), with: added})
}
