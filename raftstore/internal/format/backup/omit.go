package backup

import (
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/wire"
)

// A treeID identifies the tree of a paged collection by its number and by the database of its pages.
type treeID struct {
	db     uint8
	number uint32
}

// omittedTrees holds the trees whose roots a Writer or Reader has left out. Items are sorted by expiry time, and pages
// never expire, so a root with a TTL precedes its pages.
type omittedTrees map[treeID]bool

// add records that r is left out, and with it the pages that r owns.
func (o omittedTrees) add(r *Record) {
	if number := r.Tree(); number != 0 {
		o[treeID{wire.PageDB(r.DB), number}] = true
	}
}

// omits reports whether r must be left out: it is the temporary owner of a staged tree (see package internalkey), or a
// page whose root was left out. It must be called for the items in order.
func (o omittedTrees) omits(r *Record) bool {
	if r.IsPage() {
		return o[treeID{r.DB, wire.PageTree(r.ID)}]
	}
	staged := r.State && internalkey.IsStaging(r.ID)
	if staged {
		o.add(r)
	}
	return staged
}
