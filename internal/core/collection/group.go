package collection

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Unknown is how many entries a group has read when that can't be told.
const Unknown = -1

// A Group reads a stream: each entry goes to one of its consumers, and is pending until that has acknowledged it.
type Group struct {
	Name      []byte
	Last      ID    // that was read
	Read      int64 // entries that were, since the stream's first one, or Unknown
	Consumers []*Consumer

	pending    []Pending       // by ID, some of which may be gone
	outOfOrder map[ID]*Pending // that have come since, and belong between them
}

// A Consumer is one of a group.
type Consumer struct {
	Name []byte
	Seen int64 // when it last asked for something

	index int // among the group's
}

// A Pending is an entry that a consumer has not acknowledged yet.
type Pending struct {
	ID        ID
	Consumer  *Consumer // nil: it is gone
	Delivered int64     // when
	Times     int64     // how often
}

func (r *reader) group() *Group {
	g := &Group{Name: r.text(), Last: r.id(), Read: int64(r.number() - 1)}
	for n := r.number(); n > 0 && !r.corrupt; n-- {
		c := &Consumer{Name: r.text(), Seen: int64(r.number())}
		if i := len(g.Consumers); i > 0 && bytes.Compare(c.Name, g.Consumers[i-1].Name) <= 0 {
			r.corrupt = true
		}
		g.Consumers = append(g.Consumers, c)
	}
	for n := r.number(); n > 0 && !r.corrupt; n-- {
		p, place := Pending{ID: r.id()}, r.number()
		if i := len(g.pending); place >= uint64(len(g.Consumers)) || i > 0 && p.ID.Compare(g.pending[i-1].ID) <= 0 {
			r.corrupt = true
			break
		}
		p.Consumer, p.Delivered, p.Times = g.Consumers[place], int64(r.number()), int64(r.number())
		g.pending = append(g.pending, p)
	}
	return g
}

func (g *Group) append(dst []byte) []byte {
	dst = binary.AppendUvarint(appendID(appendText(dst, g.Name), g.Last), uint64(g.Read)+1)
	dst = binary.AppendUvarint(dst, uint64(len(g.Consumers)))
	for i, c := range g.Consumers {
		c.index = i
		dst = binary.AppendUvarint(appendText(dst, c.Name), uint64(c.Seen))
	}
	all := g.Pending()
	dst = binary.AppendUvarint(dst, uint64(len(all)))
	for _, p := range all {
		dst = binary.AppendUvarint(appendID(dst, p.ID), uint64(p.Consumer.index))
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(p.Delivered)), uint64(p.Times))
	}
	return dst
}

func (s *Stream) groupIndex(name []byte) (i int, found bool) {
	return slices.BinarySearchFunc(s.Groups, name, func(g *Group, name []byte) int {
		return bytes.Compare(g.Name, name)
	})
}

// Group finds a group, or returns nil.
func (s *Stream) Group(name []byte) *Group {
	if i, found := s.groupIndex(name); found {
		return s.Groups[i]
	}
	return nil
}

// AddGroup adds a group that there is not yet.
func (s *Stream) AddGroup(g *Group) {
	i, _ := s.groupIndex(g.Name)
	s.Groups = slices.Insert(s.Groups, i, g)
}

// DeleteGroup deletes a group.
func (s *Stream) DeleteGroup(g *Group) {
	s.Groups = slices.DeleteFunc(s.Groups, func(x *Group) bool { return x == g })
}

// Consumer finds a consumer, or adds it if it is to. The result is nil if there is none.
func (g *Group) Consumer(name []byte, add bool) (c *Consumer, added bool) {
	i, found := slices.BinarySearchFunc(g.Consumers, name, func(c *Consumer, name []byte) int {
		return bytes.Compare(c.Name, name)
	})
	switch {
	case found:
		return g.Consumers[i], false
	case !add:
		return nil, false
	}
	c = &Consumer{Name: name}
	g.Consumers = slices.Insert(g.Consumers, i, c)
	return c, true
}

// DeleteConsumer deletes a consumer with all that is pending for it, and says how much that was.
func (g *Group) DeleteConsumer(c *Consumer) int {
	before := len(g.Pending())
	g.pending = slices.DeleteFunc(g.pending, func(p Pending) bool { return p.Consumer == c })
	g.Consumers = slices.DeleteFunc(g.Consumers, func(x *Consumer) bool { return x == c })
	return before - len(g.pending)
}

// Pending has all that is pending, by ID.
func (g *Group) Pending() []Pending {
	for _, p := range g.outOfOrder {
		g.pending = append(g.pending, *p)
	}
	if g.pending = slices.DeleteFunc(g.pending, func(p Pending) bool { return p.Consumer == nil }); len(g.outOfOrder) > 0 {
		slices.SortFunc(g.pending, func(a, b Pending) int { return a.ID.Compare(b.ID) })
	}
	g.outOfOrder = nil
	return g.pending
}

// Find finds what is pending by its ID, or returns nil. Set its consumer to nil to delete it.
func (g *Group) Find(id ID) *Pending {
	if p := g.find(id); p != nil && p.Consumer != nil {
		return p
	}
	return nil
}

func (g *Group) find(id ID) *Pending {
	i, found := slices.BinarySearchFunc(g.pending, id, func(p Pending, id ID) int { return p.ID.Compare(id) })
	if found {
		return &g.pending[i]
	}
	return g.outOfOrder[id]
}

// Add makes an entry pending for a consumer, or finds it if it is pending already.
func (g *Group) Add(id ID, c *Consumer) *Pending {
	p := g.find(id)
	switch n := len(g.pending); {
	case p != nil && p.Consumer != nil:
	case p != nil:
		*p = Pending{ID: id, Consumer: c}
	case n == 0 && g.outOfOrder == nil || n > 0 && id.Compare(g.pending[n-1].ID) > 0 && g.outOfOrder == nil:
		g.pending = append(g.pending, Pending{ID: id, Consumer: c})
		p = &g.pending[n]
	default:
		if g.outOfOrder == nil {
			g.outOfOrder = make(map[ID]*Pending)
		}
		p = &Pending{ID: id, Consumer: c}
		g.outOfOrder[id] = p
	}
	return p
}

// MaxReadOverhead bounds the bytes that reading as a group adds to a stream's value, apart from the consumer's name and
// the pending entries: the consumer's header, the last ID read, and three counters.
const MaxReadOverhead = 7 * binary.MaxVarintLen64

// PendingSize returns an upper bound of the bytes that the entry with this ID adds to the stream's value when it is
// first delivered at the time now.
func (g *Group) PendingSize(id ID, now int64) int {
	var buf [5 * binary.MaxVarintLen64]byte
	b := binary.AppendUvarint(appendID(buf[:0], id), uint64(len(g.Consumers)))
	return len(binary.AppendUvarint(binary.AppendUvarint(b, uint64(now)), 1))
}

// Deliver takes note that a group has read an entry behind its last one.
func (s *Stream) Deliver(g *Group, id ID) {
	if g.Read != Unknown && !s.gapsFrom(id) {
		g.Read++
	} else if s.Added > 0 {
		g.Read = s.Distance(id)
	}
	g.Last = id
}

// Lag is how many entries a group has not read yet. That can't be told when some between them were deleted.
func (s *Stream) Lag(g *Group) (n int64, known bool) {
	read := g.Read
	switch {
	case s.Added == 0:
		return 0, true
	case read == Unknown || s.gapsFrom(g.Last):
		read = s.Distance(g.Last)
	}
	return int64(s.Added) - read, read != Unknown
}

// gapsFrom tells whether an entry behind an ID may have been deleted by itself.
func (s *Stream) gapsFrom(id ID) bool {
	return s.n > 0 && s.Deleted != ID{} && s.First().Compare(s.Deleted) <= 0 && id.Compare(s.Deleted) <= 0
}

// Distance is how many entries there were up to an ID since the stream's first one, as far as Redis can tell.
func (s *Stream) Distance(id ID) int64 {
	added, first := int64(s.Added), s.First()
	switch {
	case added == 0:
		return 0
	case s.n == 0 && id.Compare(s.Last) <= 0, id == s.Last:
		return added
	case id.Compare(s.Last) > 0, s.Deleted != ID{} && s.Deleted.Compare(first) >= 0, id.Compare(first) > 0:
		return Unknown
	case id == first:
		return added - int64(s.n) + 1
	}
	return added - int64(s.n)
}
