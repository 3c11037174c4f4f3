package replica

import (
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// pagingDivisor determines how much a flat collection may grow on a nearly full disk when it is split into pages: its
// size divided by pagingDivisor. The first change of a large flat collection splits it, even if it only removes an
// element.
const pagingDivisor = 4

// A treeID identifies a paged collection: a large collection that is stored as a tree of pages, whose root is the
// record under its key. The ID consists of the database of that record and the number of the tree.
type treeID struct {
	db     uint8
	number uint32
}

// A treeGrowth accumulates how one operation changes a paged collection. Every change deletes pages and stores others,
// so only the net result shows whether the collection shrinks.
type treeGrowth struct {
	root, pages int  // net change in bytes of the root and of the pages
	owners      int  // change in the number of records that own the tree
	allowance   int  // bytes by which the collection may grow because it is being split into pages
	moves       bool // whether the root is deleted under one key, as by RENAME
	drains      bool // whether the client has declared that the change adds no elements; see wire.Record.Drains
}

func (g *growth) tree(db uint8, number uint32) *treeGrowth {
	id := treeID{db, number}
	if g.trees == nil {
		g.trees = make(map[treeID]*treeGrowth)
	}
	if g.trees[id] == nil {
		g.trees[id] = new(treeGrowth)
	}
	return g.trees[id]
}

// addToTree accounts for the part p, and returns true, if p writes a page or writes or replaces a root. old is the item
// under p's key, if it exists.
func (g *growth) addToTree(p *entry.Part, old *state.Data, exists bool) bool {
	if p.Do == wire.DoCheck {
		return false
	}
	change := 0
	if p.Do == wire.DoStore {
		change += len(p.Key) + len(p.Value)
	}
	var before wire.Record
	if exists && p.If.If != wire.IfAbsent {
		change -= len(p.Key) + old.Size
		codec.DecodeType(&before, old.Type, old.Flags)
	}
	if before.Tree != 0 {
		t := g.tree(p.DB, before.Tree)
		t.owners--
		t.moves = t.moves || p.Do == wire.DoErase
	}
	switch {
	case codec.IsPageDB(p.DB):
		g.tree(p.DB-wire.Databases, codec.PageTree(p.Key)).pages += change
	case p.Tree != 0:
		t := g.tree(p.DB, p.Tree)
		t.root += change
		t.owners++
		t.drains = p.Drains
		if before.Tree == 0 && before.Type == p.Type {
			t.allowance = old.Size / pagingDivisor
		}
	case before.Tree != 0:
		g.tree(p.DB, before.Tree).root += change
	default:
		return false
	}
	return true
}

// addTrees adds the changes of all paged collections to the totals of g.
func (g *growth) addTrees() {
	for id, t := range g.trees {
		if t.owners < 0 { // the tree loses its owner, and so all its pages
			t.pages = -g.records.TreeBytes(id.db, id.number)
		}
		change := t.root + t.pages
		g.bytes += change
		g.shrinks = g.shrinks || change < 0 || t.moves
		if t.drains {
			t.allowance = change
		}
		g.pending += max(0, min(change, t.allowance))
	}
}
