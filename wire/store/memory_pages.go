package store

import (
	"context"
	"maps"
	"slices"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// A treeID identifies the tree of a paged collection in a Memory; see [codec.PageDB].
type treeID struct {
	db     uint8 // database of the collection, not of its pages
	number uint32
}

// A tree holds the pages of one paged collection.
type tree struct {
	// refs counts the record that owns the tree, and the parts of a running commit that use the tree. The tree is
	// deleted when refs reaches 0.
	refs  int
	pages map[string]page
	bytes uint64 // total size of the pages' keys and data
}

type page struct {
	data    []byte
	version uint64
}

// CheckWide implements [Wide].
func (m *Memory) CheckWide(context.Context) error { return nil }

// ListPages implements [inspect.Inspector].
func (m memoryExtension) ListPages(_ context.Context, db uint8) (keys []string, err error) {
	m.Len() // call Len for its side effect: it removes the expired records
	m.mu.RLock()
	defer m.mu.RUnlock()
	for id, t := range m.trees {
		if id.db == db {
			keys = slices.AppendSeq(keys, maps.Keys(t.pages))
		}
	}
	slices.Sort(keys)
	return keys, nil
}

// treeOfPart returns the tree that p stores the root of, or stores or deletes a page of. Its number is 0 if there is
// none.
func treeOfPart(p *wire.Part) treeID {
	switch {
	case codec.IsPageDB(p.DB):
		return treeID{p.DB - wire.Databases, codec.PageTree(p.Key)}
	case p.Do == wire.DoStore:
		return treeID{p.DB, p.Tree}
	}
	return treeID{}
}

// retainTree adds a reference to a tree, and creates the tree if necessary. It does nothing for tree number 0.
func (m *Memory) retainTree(id treeID) {
	if id.number == 0 {
		return
	}
	if m.trees[id] == nil {
		m.trees[id] = &tree{pages: make(map[string]page)}
	}
	m.trees[id].refs++
}

// releaseTree undoes retainTree. It deletes the tree with its last reference.
func (m *Memory) releaseTree(id treeID) {
	if id.number == 0 {
		return
	}
	t := m.trees[id]
	t.refs--
	if t.refs == 0 {
		m.bytes -= t.bytes
		delete(m.trees, id)
	}
}

// flushPages deletes all pages of the collections in database db.
func (m *Memory) flushPages(db uint8) {
	for id, t := range m.trees {
		if id.db == db {
			m.bytes -= t.bytes
			t.bytes, t.pages = 0, make(map[string]page)
		}
	}
}

// sharesTree reports whether committing parts would leave a tree with more than one owner.
func (m *Memory) sharesTree(parts []wire.Part) bool {
	var emptied [wire.Databases]bool
	gained := make(map[treeID]int) // change in each tree's number of owners
	for i := range parts {
		switch p := &parts[i]; {
		case p.Do == wire.DoEmpty:
			emptied[p.DB] = true
		case p.Do != wire.DoCheck && p.Do != wire.DoPublish && !codec.IsPageDB(p.DB):
			if old := m.items[itemKey{p.DB + 1, string(p.Key)}]; old != nil && old.tree != 0 && !emptied[p.DB] {
				gained[old.treeID()]--
			}
			if id := treeOfPart(p); id.number != 0 {
				gained[id]++
			}
		}
	}
	for id, owners := range gained {
		if m.trees[id] != nil && !emptied[id.db] {
			owners++
		}
		if owners > 1 {
			return true
		}
	}
	return false
}

// writePage applies the part p, which stores or deletes a page. The caller must hold a reference to the page's tree.
func (m *Memory) writePage(p *wire.Part, version uint64) {
	t := m.trees[treeOfPart(p)]
	m.bytes -= t.bytes
	if old, ok := t.pages[string(p.Key)]; ok {
		t.bytes -= uint64(len(p.Key) + len(old.data))
		delete(t.pages, string(p.Key))
	}
	if p.Do == wire.DoStore {
		t.bytes += uint64(len(p.Key) + len(p.Value))
		t.pages[string(p.Key)] = page{cloneValue(p.Value), version}
	}
	m.bytes += t.bytes
}

// readPage returns the named page. Its version is 0 if the page does not exist.
func (m *Memory) readPage(n Name) wire.Record {
	t := m.trees[treeID{n.DB - wire.Databases, codec.PageTree(n.Key)}]
	if t == nil {
		return wire.Record{}
	}
	p := t.pages[n.Key]
	return wire.Record{Value: p.data, Version: p.version}
}
