package backup

import (
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
)

// A treeID identifies the pages of one large collection, which form a tree: it has the tree's number and the pages'
// database.
type treeID struct {
	db     uint8
	number uint32
}

// omittedTrees is the set of large collections that a Writer or Reader has left out, so that it leaves out their pages
// too. A collection's own record, its root, always comes first if it has a TTL, because items are sorted by expiry time
// and pages never expire.
type omittedTrees map[treeID]bool

// add records that r is left out, and with it the pages that r owns.
func (o omittedTrees) add(r *Record) {
	if number := r.Tree(); number != 0 {
		o[treeID{codec.PageDB(r.DB), number}] = true
	}
}

// omits reports whether r must be left out: it is the temporary owner of a staged tree (see package internalkey), or a
// page whose root was left out. It must be called for the items in order.
func (o omittedTrees) omits(r *Record) bool {
	if r.IsPage() {
		return o[treeID{r.DB, codec.PageTree(r.ID)}]
	}
	staged := r.State && internalkey.IsStaging(r.ID)
	if staged {
		o.add(r)
	}
	return staged
}
