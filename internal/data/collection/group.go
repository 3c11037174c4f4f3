package collection

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"
)

// Unknown is the value of Group.Read when the number of entries that the group has read cannot be determined.
const Unknown = -1

// A Group is a consumer group of a Redis stream. Each entry is delivered to one of the group's consumers, and stays
// pending until it is acknowledged.
type Group struct {
	Name      []byte
	Last      ID    // ID of the last entry delivered to the group
	Read      int64 // Read is the number of stream entries that the group has read, or Unknown.
	Consumers []*Consumer

	// paged holds the unacknowledged entries if the stream is paged. The fields below it are then empty.
	paged *pagedGroup
	// pending holds the unacknowledged entries, sorted by ID. An item whose Consumer is nil has been deleted.
	pending []Pending
	// outOfOrder holds pending entries that were added out of ID order. They are merged into pending later.
	outOfOrder map[ID]*Pending
}

// A Consumer is a named member of a stream's consumer group.
type Consumer struct {
	Name []byte
	Seen int64 // time of the consumer's last request, in Unix milliseconds

	index int // index is this consumer's position in Group.Consumers. It is set when the stream is encoded.

	// The following fields are used only in a paged stream.
	list    uint64 // number of the consumer's list in the pending tree, or 0 if it has not been assigned yet
	pending int    // number of entries in that list
}

// A Pending is a stream entry that was delivered to a consumer but has not been acknowledged yet.
type Pending struct {
	ID ID
	// Consumer is the consumer that received the entry. It is nil if the entry is no longer pending.
	Consumer  *Consumer
	Delivered int64 // time of the last delivery, in Unix milliseconds
	Times     int64 // number of deliveries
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
		p.Consumer = g.Consumers[place]
		p.Delivered = int64(r.number())
		p.Times = int64(r.number())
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

// Group returns the consumer group with the given name, or nil if there is none.
func (s *Stream) Group(name []byte) *Group {
	if i, found := s.groupIndex(name); found {
		return s.Groups[i]
	}
	return nil
}

// AddGroup adds the consumer group g. The stream must not already have a group of that name.
func (s *Stream) AddGroup(g *Group) {
	if s.paged != nil {
		s.paged.adopt(g)
	}
	i, _ := s.groupIndex(g.Name)
	s.Groups = slices.Insert(s.Groups, i, g)
}

// DeleteGroup removes the consumer group g from the stream.
func (s *Stream) DeleteGroup(g *Group) {
	if g.paged != nil {
		g.paged.destroy()
	}
	s.Groups = slices.DeleteFunc(s.Groups, func(x *Group) bool { return x == g })
}

// Consumer returns the consumer with the given name. If there is none, Consumer creates it if add is true, and
// otherwise returns nil.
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

// DeleteConsumer removes c and its pending entries from the group. It returns the number of pending entries removed.
func (g *Group) DeleteConsumer(c *Consumer) int {
	before := g.PendingLen()
	if g.paged != nil {
		g.paged.release(c)
	}
	g.pending = slices.DeleteFunc(g.pending, func(p Pending) bool { return p.Consumer == c })
	g.Consumers = slices.DeleteFunc(g.Consumers, func(x *Consumer) bool { return x == c })
	return before - g.PendingLen()
}

// PendingLen returns the number of the group's pending entries.
func (g *Group) PendingLen() int {
	if g.paged != nil {
		return g.paged.len()
	}
	return len(g.Pending())
}

// PendingCounts returns the number of pending entries per consumer. It omits consumers without pending entries.
func (g *Group) PendingCounts() map[*Consumer]int {
	if g.paged != nil {
		return g.paged.counts()
	}
	counts := make(map[*Consumer]int)
	for _, p := range g.Pending() {
		counts[p.Consumer]++
	}
	return counts
}

// PendingBounds returns the lowest and the highest ID of the group's pending entries. The group must have at least one.
func (g *Group) PendingBounds() (low, high ID) {
	if g.paged != nil {
		return g.paged.bounds()
	}
	all := g.Pending()
	return all[0].ID, all[len(all)-1].ID
}

// PendingFrom returns an iterator over the pending entries whose IDs are at least from, in ID order. If only is not
// nil, it yields only that consumer's entries. expected is the number of entries that the caller will probably need,
// which determines how many pages are read ahead. The group must not be modified during the iteration.
func (g *Group) PendingFrom(from ID, only *Consumer, expected int64) iter.Seq[Pending] {
	if g.paged != nil {
		return g.paged.from(from, only, int(min(max(expected, 1), StreamChunk)))
	}
	return func(yield func(Pending) bool) {
		all := g.Pending()
		i, _ := slices.BinarySearchFunc(all, from, func(p Pending, id ID) int { return p.ID.Compare(id) })
		for _, p := range all[i:] {
			if (only == nil || p.Consumer == only) && !yield(p) {
				return
			}
		}
	}
}

// Prefetch reads the pages that [Group.Find] and [Group.Add] will need for the given IDs, with few requests. It is only
// an optimization.
func (g *Group) Prefetch(ids []ID) {
	if g.paged != nil {
		g.paged.load(ids)
	}
}

// Pending returns all of the group's pending (delivered but unacknowledged) entries, sorted by ID.
func (g *Group) Pending() []Pending {
	if g.paged != nil {
		return g.paged.all()
	}
	for _, p := range g.outOfOrder {
		g.pending = append(g.pending, *p)
	}
	g.pending = slices.DeleteFunc(g.pending, func(p Pending) bool { return p.Consumer == nil })
	if len(g.outOfOrder) > 0 {
		slices.SortFunc(g.pending, func(a, b Pending) int { return a.ID.Compare(b.ID) })
	}
	g.outOfOrder = nil
	return g.pending
}

// Find returns the pending entry with the given ID, or nil if there is none. The caller may modify the entry
// until it next calls a method other than Find, Add or Prefetch. To delete the entry, set its Consumer to nil.
func (g *Group) Find(id ID) *Pending {
	if p := g.find(id); p != nil && p.Consumer != nil {
		return p
	}
	return nil
}

func (g *Group) find(id ID) *Pending {
	if g.paged != nil {
		return g.paged.find(id)
	}
	i, found := slices.BinarySearchFunc(g.pending, id, func(p Pending, id ID) int { return p.ID.Compare(id) })
	if found {
		return &g.pending[i]
	}
	return g.outOfOrder[id]
}

// Add marks the entry id as pending for consumer c. If the entry is already pending, Add returns the existing item
// unchanged.
func (g *Group) Add(id ID, c *Consumer) *Pending {
	p := g.find(id)
	n := len(g.pending)
	isNewest := n == 0 || id.Compare(g.pending[n-1].ID) > 0
	switch {
	case p != nil && p.Consumer != nil:
	case p != nil:
		*p = Pending{ID: id, Consumer: c}
	case isNewest && g.outOfOrder == nil:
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

// MaxReadOverhead is the maximum number of bytes of bookkeeping that one XREADGROUP command adds to an encoded stream.
// It excludes the consumer's name and the new pending entries, whose sizes vary.
const MaxReadOverhead = 7 * binary.MaxVarintLen64

// PendingSize returns the maximum number of bytes needed to record the entry id as pending in the group. now is the
// delivery time, in Unix milliseconds.
func (g *Group) PendingSize(id ID, now int64) int {
	if g.paged != nil {
		return g.paged.pendingSize(id, now)
	}
	var buf [5 * binary.MaxVarintLen64]byte
	b := binary.AppendUvarint(appendID(buf[:0], id), uint64(len(g.Consumers)))
	return len(binary.AppendUvarint(binary.AppendUvarint(b, uint64(now)), 1))
}

// Deliver records that the entry id, which must be newer than g.Last, was delivered to the group g. It updates g.Last
// and g.Read.
func (s *Stream) Deliver(g *Group, id ID) {
	if g.Read != Unknown && !s.gapsFrom(id) {
		g.Read++
	} else if s.Added > 0 {
		g.Read = s.Distance(id)
	}
	g.Last = id
}

// Lag returns the number of entries that g has not read yet. known is false if that number cannot be determined because
// entries were deleted from the middle of the stream.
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

// gapsFrom reports whether the stream may have a gap at or after id. XDEL leaves such gaps, but trimming does not.
func (s *Stream) gapsFrom(id ID) bool {
	hasGap := s.Len() > 0 && s.Deleted != ID{} && s.First().Compare(s.Deleted) <= 0
	return hasGap && id.Compare(s.Deleted) <= 0
}

// Distance returns the position of id among all entries ever added to the stream, counting from 1. Like Redis, it
// derives the position from the stream's counters. It returns [Unknown] if they are not sufficient.
func (s *Stream) Distance(id ID) int64 {
	added, first := int64(s.Added), s.First()
	switch {
	case added == 0:
		return 0
	case s.Len() == 0 && id.Compare(s.Last) <= 0, id == s.Last:
		return added
	case id.Compare(s.Last) > 0, s.Deleted != ID{} && s.Deleted.Compare(first) >= 0, id.Compare(first) > 0:
		return Unknown
	case id == first:
		return added - int64(s.Len()) + 1
	}
	return added - int64(s.Len())
}
