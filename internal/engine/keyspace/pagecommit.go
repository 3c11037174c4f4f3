package keyspace

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file commits the pages of large collections. A collection's pages form a tree, and the record's own value is the
// root of that tree. Normally the changed pages are part of the commit that stores the root. If they do not fit, the
// tree is staged first, which means that it is written as a temporary copy:
//
//  1. All pages of the tree, changed or not, are written under a new tree number, in several commits. The owner of the
//     new tree is a temporary record, which clients cannot see. The store evicts nothing for a staged tree, and
//     limits staged trees separately; see package internalkey. Test: TestStagedPagesAreLost.
//  2. The batch's commit stores the root with the new tree number and deletes the temporary record. The store then
//     drops the old tree. So the change is still atomic, and only its net growth needs capacity.
//     Test: TestStagedPagesAreLost.
//  3. Every commit after the first checks the version of the temporary record, so no page is lost to expiry, eviction
//     or a flush. If the engine stops halfway, the temporary record expires and takes the pages with it.
//     Tests: TestStagedPagesAreLost, TestAbandonedStagedPagesExpire.

const (
	stagingTimeout = time.Minute // the TTL of the temporary owner of a staged tree
	maxStagedTrees = 16          // the maximum number of trees that one batch stages
	maxStagedPages = 16 << 10    // the maximum number of pages of a staged tree
	// stagingBytes is the size of the pages in one commit while a tree is staged. A small size keeps the delay for
	// other clients' writes short.
	stagingBytes = 1 << 20
	// pagePartSize is the encoded size in bytes of the part that deletes a page, and an upper bound for the size of the
	// part that stores a page, excluding the page.
	pagePartSize = 36 + collection.PageOverhead
)

// ErrNoStagingSpace means that a change exceeds one commit, and that the store has no space for a second copy of the
// collection. It wraps [store.ErrFull]. The transaction had no effect, and smaller changes may succeed.
var ErrNoStagingSpace = fmt.Errorf("cannot stage a large collection: %w", store.ErrFull)

// A changedTree lists the changed pages of a tree whose root a commit stores.
type changedTree struct {
	id      treeID
	root    int // the index of the root in the commit's parts
	secrets []collection.Secret
	size    int // an upper bound for the encoded size of the pages' parts
}

// changedTrees returns the trees with changed pages whose roots c stores, largest change first. The pages of other
// trees need no parts, because the store drops a tree that has no owner.
func (b *batch) changedTrees(c *commit) []*changedTree {
	if len(b.pages.changes) == 0 {
		return nil
	}
	trees := make(map[treeID]*changedTree)
	for i := range c.parts {
		if p := &c.parts[i]; p.Do == wire.DoStore && p.Tree != 0 {
			trees[treeID{p.DB, p.Tree}] = &changedTree{id: treeID{p.DB, p.Tree}, root: i}
		}
	}
	for s, change := range b.pages.changes {
		if t := trees[change.tree]; t != nil {
			t.secrets = append(t.secrets, s.secret)
			t.size += pagePartSize + len(change.data)
		}
	}
	maps.DeleteFunc(trees, func(_ treeID, t *changedTree) bool { return len(t.secrets) == 0 })
	return slices.SortedFunc(maps.Values(trees), func(a, b *changedTree) int { return b.size - a.size })
}

// pagePart returns the part that stores the page s of a tree, or deletes it if data is nil.
func pagePart(tree treeID, s collection.Secret, data []byte) wire.Part {
	name := tree.pageName(s)
	p := wire.Part{Do: wire.DoErase, DB: name.DB, Key: []byte(name.Key)}
	if data != nil {
		p.Do, p.Value = wire.DoStore, s.Seal(data)
	}
	return p
}

// commitWithPages commits c together with the changed pages of trees. It stages as many trees as necessary.
func (b *batch) commitWithPages(c *commit, trees []*changedTree) (err error) {
	const ownerPartSize = 64 // an upper bound for the size of the part that deletes a temporary owner
	parts := len(c.parts)
	size := c.encodedSize()
	staged := 0
	for _, t := range trees {
		parts, size = parts+len(t.secrets), size+t.size
	}
	for ; parts > wire.MaxWideParts || size > wire.MaxChange; staged++ {
		if staged == min(len(trees), maxStagedTrees) || b.shared || b.readsKeySet() {
			return ErrTooLarge
		}
		parts, size = parts+1-len(trees[staged].secrets), size+ownerPartSize-trees[staged].size
	}
	var owners []wire.Part
	defer func() {
		// After an unknown outcome the commit may still be applied, but then it has deleted the owners itself. If this
		// request fails, the owners expire.
		if err != nil && len(owners) > 0 {
			_, _ = b.store.commitWide(b.ctx, owners)
		}
	}()
	for _, t := range trees[:staged] {
		root, id := &c.parts[t.root], treeID{t.id.db, newTreeNumber()}
		erase := wire.Part{Do: wire.DoErase, DB: id.db,
			Key: strconv.AppendUint([]byte(internalkey.StagingPrefix), uint64(id.number), 10)}
		if b.records.emptied[id.db] {
			return ErrTooLarge // The commit's flush would delete the staged pages.
		}
		secrets, pages, err := b.allPages(t.id, &root.Record)
		if err != nil {
			return err
		}
		owners = append(owners, erase)
		root.Tree = id.number
		erase.If, err = b.stage(erase.Key, root, secrets, pages)
		switch {
		case err == store.ErrFull && root.Drains:
			return ErrTooLarge // There is no space for a second tree, but smaller removals will succeed.
		case err == store.ErrFull:
			return ErrNoStagingSpace
		case err != nil:
			return err
		}
		c.add(erase, nil)
	}
	for _, t := range trees[staged:] {
		for _, s := range t.secrets {
			c.add(pagePart(t.id, s, b.pages.changes[t.id.page(s)].data), nil)
		}
	}
	b.claimReservation(c)
	if err = b.send(c); err != nil {
		return err
	}
	for _, t := range trees {
		for _, s := range t.secrets {
			b.e.pageCache.add(t.id.page(s), b.pages.changes[t.id.page(s)].data)
		}
	}
	return nil
}

// readsKeySet reports whether the batch depends on the set of keys of a database, which staging a tree would change.
func (b *batch) readsKeySet() bool {
	for db := range uint8(wire.Databases) {
		if e := b.records.find(keySetName(db)); e != nil && e.inReadSet {
			return true
		}
	}
	return false
}

// allPages returns all pages of a tree. It returns ErrTooLarge if the batch cannot hold them.
func (b *batch) allPages(tree treeID, root *wire.Record) (secrets []collection.Secret, pages [][]byte, err error) {
	defer func() {
		if err == ErrMemoryLimit || errors.Is(err, collection.ErrTooLarge) {
			err = ErrTooLarge
		}
	}()
	defer collection.Catch(&err)
	p := (&Tx{b: b}).Pages(tree.db, tree.number)
	secrets = collection.Secrets(root.Type, root.Value, p, maxStagedPages)
	return secrets, p.Get(secrets), nil
}

// stage writes pages into the new tree root.Tree, owned by a temporary record with the given key. It returns the
// condition under which the tree is still complete.
func (b *batch) stage(key []byte, root *wire.Part, secrets []collection.Secret, pages [][]byte) (wire.Condition,
	error) {
	owner := wire.Part{Do: wire.DoStore, DB: root.DB, Key: key, If: wire.Condition{If: wire.IfAbsent},
		Record: wire.Record{Type: root.Type, Tree: root.Tree, Value: root.Value, Timeout: stagingTimeout}}
	for i := 0; i < len(pages) || owner.If.If == wire.IfAbsent; {
		var c commit
		for ; i < len(pages) && (c.size == 0 || c.size+len(pages[i]) <= stagingBytes); i++ {
			c.add(pagePart(treeID{root.DB, root.Tree}, secrets[i], pages[i]), nil)
		}
		// The owner is the last part, so the commit returns the owner's version.
		version, err := b.store.commitWide(b.ctx, append(c.parts, owner))
		if err != nil {
			return wire.Condition{}, err
		}
		owner.If = wire.Condition{If: wire.IfVersion, Version: version}
	}
	return owner.If, nil
}
