package collection

import (
	"iter"
	"slices"
)

// A pagedGroup gives a [Group] access to its pending entries in the pending tree of a paged stream. The layout and the
// invariants of that tree are described in stream_root.go.
//
// Changes are buffered. The method find hands out entries from the map loaded, the caller modifies them, and flush
// writes all differences to the tree at once. Every method that reads the tree by position calls flush first.
type pagedGroup struct {
	stream *pagedStream
	group  *Group
	list   uint64 // number of the group's list in the pending tree

	loaded map[ID]*loadedPending
	// consumers maps list numbers to the group's consumers. It is built when it is first needed.
	consumers map[uint64]*Consumer
}

// A loadedPending is a pending entry that has been looked up. A nil Consumer means that the entry is not pending.
type loadedPending struct {
	current Pending // the entry as the caller has modified it
	stored  Pending // the entry as the tree has it
}

// span returns the index range of the entries in the given list whose IDs are at least from.
func (g *pagedGroup) span(list uint64, from ID) (i, j int) {
	at := g.stream.pending.locate([][]byte{pendingKey(list, from), pendingKey(list+1, ID{})})
	mustBeValid(at[0].index <= at[1].index)
	return at[0].index, at[1].index
}

// decode decodes an element of the group's list.
func (g *pagedGroup) decode(element []byte) Pending {
	if g.consumers == nil {
		g.consumers = make(map[uint64]*Consumer, len(g.group.Consumers))
		for _, c := range g.group.Consumers {
			g.consumers[c.list] = c
		}
		delete(g.consumers, 0)
	}
	e := elementIn(g.list, element)
	c := g.consumers[e.consumer]
	mustBeValid(c != nil)
	return Pending{ID: e.id, Consumer: c, Delivered: e.delivered, Times: e.times}
}

// lookup returns the group's pending entries with the given IDs, as the tree has them.
func (g *pagedGroup) lookup(ids []ID) []Pending {
	keys, all := make([][]byte, len(ids)), make([]Pending, len(ids))
	for i, id := range ids {
		keys[i], all[i].ID = pendingKey(g.list, id), id
	}
	for i, at := range g.stream.pending.locate(keys) {
		if at.element != nil {
			all[i] = g.decode(at.element)
		}
	}
	return all
}

// load adds the entries with the given IDs to g.loaded, unless they are there already.
func (g *pagedGroup) load(ids []ID) {
	if g.loaded == nil {
		g.loaded = make(map[ID]*loadedPending, len(ids))
	}
	for _, p := range g.lookup(ids) {
		if g.loaded[p.ID] == nil {
			g.loaded[p.ID] = &loadedPending{current: p, stored: p}
		}
	}
}

// find returns the entry id for the caller to modify. Its Consumer is nil if the entry is not pending.
func (g *pagedGroup) find(id ID) *Pending {
	if g.loaded[id] == nil {
		g.load([]ID{id})
	}
	return &g.loaded[id].current
}

// flush writes the modified entries of g.loaded to the tree.
func (g *pagedGroup) flush() {
	var changes []keyChange
	for _, p := range g.loaded {
		changes = g.appendChanges(changes, p.stored, p.current)
	}
	g.loaded = nil
	g.stream.applyChanges(changes)
}

// appendChanges appends the changes to the pending tree that replace the entry old by next, and updates the consumers'
// counts. A nil Consumer means that the entry is not pending.
func (g *pagedGroup) appendChanges(changes []keyChange, old, next Pending) []keyChange {
	if old == next || old.Consumer == nil && next.Consumer == nil {
		return changes
	}
	if c := old.Consumer; c != nil && c != next.Consumer {
		mustBeValid(c.pending > 0)
		c.pending--
		changes = append(changes, keyChange{key: pendingKey(c.list, old.ID)})
	}
	c := next.Consumer
	if c == nil {
		return append(changes, keyChange{key: pendingKey(g.list, old.ID)})
	}
	if c != old.Consumer {
		if c.list == 0 {
			c.list, g.consumers = g.stream.newList(), nil
		}
		c.pending++
		changes = append(changes, keyChange{pendingKey(c.list, next.ID), consumerElement(c.list, next.ID)})
	}
	return append(changes, keyChange{pendingKey(g.list, next.ID), groupElement(g.list, next)})
}

func (g *pagedGroup) len() (n int) {
	g.flush()
	for _, c := range g.group.Consumers {
		n += c.pending
	}
	return n
}

func (g *pagedGroup) counts() map[*Consumer]int {
	g.flush()
	counts := make(map[*Consumer]int)
	for _, c := range g.group.Consumers {
		if c.pending > 0 {
			counts[c] = c.pending
		}
	}
	return counts
}

func (g *pagedGroup) bounds() (low, high ID) {
	g.flush()
	i, j := g.span(g.list, ID{})
	mustBeValid(i < j)
	return g.ids(g.list, i, i+1)[0], g.ids(g.list, j-1, j)[0]
}

// from implements [Group.PendingFrom]. It reads chunk entries at first, and twice as many each further time.
func (g *pagedGroup) from(from ID, only *Consumer, chunk int) iter.Seq[Pending] {
	return func(yield func(Pending) bool) {
		g.flush()
		list := g.list
		if only != nil {
			list = only.list
			if only.pending == 0 {
				return
			}
		}
		for i, j := g.span(list, from); i < j; chunk = min(2*chunk, StreamChunk) {
			n := min(j-i, chunk)
			for _, p := range g.slice(i, i+n, only) {
				if !yield(p) {
					return
				}
			}
			i += n
		}
	}
}

// all returns all pending entries of the group, and checks that their IDs ascend.
func (g *pagedGroup) all() []Pending {
	all := make([]Pending, 0, g.len())
	for p := range g.from(ID{}, nil, StreamChunk) {
		mustBeValid(len(all) == 0 || p.ID.Compare(all[len(all)-1].ID) > 0)
		all = append(all, p)
	}
	return all
}

// slice returns the pending entries at indexes [i, j) of the tree. The range lies in the list of the consumer only, or
// in the group's list if only is nil.
func (g *pagedGroup) slice(i, j int, only *Consumer) []Pending {
	if only != nil {
		all := g.lookup(g.ids(only.list, i, j))
		for _, p := range all {
			mustBeValid(p.Consumer == only)
		}
		return all
	}
	all := make([]Pending, 0, j-i)
	for _, e := range g.stream.pending.slice(i, j) {
		all = append(all, g.decode(e))
	}
	return all
}

// ids returns the entry IDs at indexes [i, j) of the tree. The range lies in the given list.
func (g *pagedGroup) ids(list uint64, i, j int) []ID {
	ids := make([]ID, 0, max(j-i, 0))
	for _, e := range g.stream.pending.slice(i, j) {
		ids = append(ids, elementIn(list, e).id)
	}
	return ids
}

// release removes all pending entries of the consumer c.
func (g *pagedGroup) release(c *Consumer) {
	switch total := g.len(); c.pending {
	case 0:
		return
	case total:
		g.destroy() // This drops the pages without reading them.
		return
	}
	i, j := g.span(c.list, ID{})
	mustBeValid(j-i == c.pending)
	changes := make([]keyChange, 0, c.pending)
	for _, id := range g.ids(c.list, i, j) {
		changes = append(changes, keyChange{key: pendingKey(g.list, id)})
	}
	g.stream.pending.splice(treeEdit{from: i, to: j})
	g.stream.applyChanges(changes)
	c.pending = 0
}

// destroy removes all pending entries of the group.
func (g *pagedGroup) destroy() {
	g.loaded = nil
	lists := []uint64{g.list}
	for _, c := range g.group.Consumers {
		if c.pending > 0 {
			lists = append(lists, c.list)
			c.pending = 0
		}
	}
	slices.Sort(lists)
	keys := make([][]byte, 0, 2*len(lists))
	for _, list := range lists {
		keys = append(keys, pendingKey(list, ID{}), pendingKey(list+1, ID{}))
	}
	edits := make([]treeEdit, 0, len(lists))
	for at := g.stream.pending.locate(keys); len(at) > 0; at = at[2:] {
		edits = append(edits, treeEdit{from: at[0].index, to: at[1].index})
	}
	g.stream.pending.splice(edits...)
}

// pendingSize returns an upper bound on the bytes that a commit needs to record the entry id as newly pending. now is
// the delivery time.
func (g *pagedGroup) pendingSize(id ID, now int64) int {
	return withPageOverhead(pendingElementsSize(g.stream.lists+1, Pending{ID: id, Delivered: now, Times: 1}))
}
