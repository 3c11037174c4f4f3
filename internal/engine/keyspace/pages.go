package keyspace

import (
	"crypto/rand"
	"errors"
	mathrand "math/rand/v2"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file gives transactions access to the pages of large collections (invariants 9 to 11 in doc.go).

const (
	maxPagesPerRead = 384     // the maximum number of pages in one store request
	typicalPageSize = 2 << 10 // the memory in bytes that is reserved per page before the page is read
	// pageCost is the estimated memory, in bytes, needed to track one page that a batch uses, excluding its contents.
	pageCost = 256
)

// A treeID identifies the pages of one collection. db is the database of the collection's root.
type treeID struct {
	db     uint8
	number uint32
}

// A pageID identifies a page in memory. The secret alone would not do: a client that may read one database can store
// other contents with the same secret in its own database.
type pageID struct {
	db     uint8
	secret collection.Secret
}

func (id treeID) page(s collection.Secret) pageID { return pageID{id.db, s} }

func (id treeID) pageName(s collection.Secret) store.Name {
	return store.Name{DB: codec.PageDB(id.db), Key: s.Key(id.number)}
}

func newTreeNumber() uint32 { return 1 + mathrand.Uint32N(1<<32-1) }

// A pageChange is an uncommitted change to a page.
type pageChange struct {
	tree treeID
	data []byte // the contents of a new page, or nil if the change deletes a stored page
}

// batchPages holds the pages that a batch has read or changed. Its maps are nil until they are needed.
type batchPages struct {
	read    map[pageID][]byte
	changes map[pageID]pageChange
	// newTree is true if the batch has converted a flat value to pages, so that a retry without pages may succeed.
	newTree bool
	missed  bool // missed is true if the batch failed because a concurrent commit had deleted a page.
}

// A pageUndo is the undo log for the pages changed since one savepoint. It maps each changed page to its previous
// uncommitted contents, or to nil if it had none. It omits a page that was both put and dropped since the savepoint, so
// that a long transaction retains no intermediate pages.
type pageUndo map[pageID]pageChange

// Pages implements [collection.Pages] for one collection within a transaction. Its methods panic with a
// [collection.Failure], whose error the transaction must treat like an error returned by a method of [Tx].
type Pages struct {
	t    *Tx
	tree treeID
}

// Pages returns the pages of a large collection in database db. Such a collection is stored as a tree of pages, which
// has a number, and whose root is the record under the collection's key. The transaction must have read that record
// with Get. If it puts or drops pages, it must also put the new root or roll back.
func (t *Tx) Pages(db uint8, tree uint32) *Pages { return &Pages{t, treeID{db, tree}} }

// NewTree returns the pages of a new tree in database db. It returns nil if the transaction must store flat values,
// because the store does not support pages or an attempt with pages has failed.
func (t *Tx) NewTree(db uint8) *Pages {
	if t.b.retry.flat || !t.b.supports(wideRequests) {
		return nil
	}
	t.b.pages.newTree = true
	return t.Pages(db, newTreeNumber())
}

// Tree returns the value for the Tree field of the root's record.
func (p *Pages) Tree() uint32 { return p.tree.number }

func check(err error) {
	if err != nil {
		panic(collection.Failure{Err: err})
	}
}

// Get implements [collection.Pages].
func (p *Pages) Get(secrets []collection.Secret) [][]byte {
	pages, err := p.t.getPages(p.tree, secrets)
	check(err)
	return pages
}

// Put implements [collection.Pages]. The page is encrypted only if it still exists when the batch commits.
func (p *Pages) Put(page []byte) (s collection.Secret) {
	if len(page)+collection.PageOverhead > wire.MaxLongValue {
		check(wire.DataRange)
	}
	check(p.t.reserveWrite(len(page)))
	rand.Read(s[:])
	p.t.b.producedBytes += len(page)
	p.change(p.tree.page(s), page)
	return s
}

// Drop implements [collection.Pages].
func (p *Pages) Drop(secret collection.Secret) {
	b, s := p.t.b, p.tree.page(secret)
	switch was, changed := b.pages.changes[s]; {
	case !changed:
		check(p.t.reserveWrite(0))
		p.change(s, nil)
	case was.data == nil || was.tree != p.tree: // Only a corrupt tree refers to a page twice.
		check(collection.ErrCorrupt)
	default:
		delete(b.pages.changes, s)
		p.t.logPage(len(p.t.marks), s, was)
	}
}

// change records the first change to the page s: its creation, or its deletion from the store if data is nil.
func (p *Pages) change(s pageID, data []byte) {
	b := p.t.b
	if b.pages.changes == nil {
		b.pages.changes = make(map[pageID]pageChange)
	}
	b.pages.changes[s] = pageChange{p.tree, data}
	b.memory.overhead += pageCost
	p.t.logPage(len(p.t.marks), s, pageChange{})
}

// logPage records the previous state of the page s in the undo log of the savepoint at the given nesting depth. If the
// page was put since that savepoint and has now been dropped, logPage frees it instead.
func (t *Tx) logPage(depth int, s pageID, was pageChange) {
	for len(t.pageUndo) <= depth {
		t.pageUndo = append(t.pageUndo, nil)
	}
	if t.pageUndo[depth] == nil {
		t.pageUndo[depth] = make(pageUndo)
	}
	if _, logged := t.pageUndo[depth][s]; !logged {
		t.pageUndo[depth][s] = was
		return
	}
	delete(t.pageUndo[depth], s)
	t.b.freePage(was)
}

// freePage stops counting the memory of a page change that is no longer needed.
func (b *batch) freePage(c pageChange) {
	b.memory.written -= len(c.data)
	b.memory.overhead -= pageCost
}

// keepPages closes the page undo log of the savepoint at the given nesting depth, and merges it into the enclosing log.
// Depth 0 is the whole transaction.
func (t *Tx) keepPages(depth int) {
	if depth >= len(t.pageUndo) {
		return
	}
	for s, was := range t.pageUndo[depth] {
		if depth > 0 {
			t.logPage(depth-1, s, was)
		} else if was.data != nil {
			t.b.freePage(was)
		}
	}
	t.pageUndo = t.pageUndo[:depth]
}

// undoPages rolls back the page changes since the savepoint at the given nesting depth.
func (t *Tx) undoPages(depth int) {
	for changes := t.b.pages.changes; len(t.pageUndo) > depth; t.pageUndo = t.pageUndo[:len(t.pageUndo)-1] {
		for s, was := range t.pageUndo[len(t.pageUndo)-1] {
			if was.data != nil {
				changes[s] = was
			} else {
				t.b.freePage(changes[s])
				delete(changes, s)
			}
		}
	}
}

// A pageRef holds what is needed to read one page from the store.
type pageRef struct {
	tree   treeID
	secret collection.Secret
}

// getPages returns the given pages of a tree. It reads those that are not in memory from the store.
func (t *Tx) getPages(tree treeID, secrets []collection.Secret) (pages [][]byte, err error) {
	b := t.b
	if b.failed == nil && b.ctx.Err() != nil {
		b.failed = wire.Disconnected
	}
	pages = make([][]byte, len(secrets))
	var missing []pageRef
	for i, secret := range secrets {
		pages[i], err = b.pageInMemory(tree.page(secret))
		if err != nil {
			return nil, err
		}
		if pages[i] == nil {
			missing = append(missing, pageRef{tree, secret})
		}
	}
	if len(missing) == 0 || b.failed != nil {
		return pages, b.failed
	}
	if tree.number == 0 {
		return nil, collection.ErrCorrupt
	}
	if err := t.readOrSkipPages(missing); err != nil {
		return nil, err
	}
	for i, secret := range secrets {
		if pages[i] == nil {
			pages[i] = b.pages.read[tree.page(secret)]
		}
	}
	return pages, nil
}

// pageInMemory returns the page s if the batch or the engine's cache has it, and otherwise nil.
func (b *batch) pageInMemory(s pageID) ([]byte, error) {
	if page := b.pages.changes[s].data; page != nil {
		return page, nil
	}
	if page := b.pages.read[s]; page != nil {
		return page, nil
	}
	if page := b.e.pageCache.get(s); page != nil {
		return page, b.retainPage(s, page)
	}
	return nil, nil
}

// readPages reads the missing pages into b.pages.read, with as few store requests as possible. It overwrites missing.
func (b *batch) readPages(missing []pageRef) error {
	for limit := maxPagesPerRead; len(missing) > 0 && b.failed == nil; {
		chunk := missing[:min(len(missing), limit)]
		leftOut, err := b.requestPages(chunk)
		if err != nil {
			return err
		}
		// The store leaves out the values that exceed its limit for one response. Ask for fewer pages from now on.
		if len(leftOut) > 0 {
			limit = max(1, len(chunk)-len(leftOut))
		}
		missing = missing[len(chunk)-len(leftOut):]
		copy(missing, leftOut)
	}
	return b.failed
}

// requestPages reads pages into b.pages.read with one store request. It returns the pages that the store left out.
func (b *batch) requestPages(refs []pageRef) (leftOut []pageRef, err error) {
	if err := b.reserveMemory(len(refs) * typicalPageSize); err != nil {
		return nil, err
	}
	names := make([]store.Name, len(refs))
	for i, ref := range refs {
		names[i] = ref.tree.pageName(ref.secret)
	}
	records, err := b.store.read(b.ctx, names, store.Values, true)
	if err != nil {
		b.failed = err
		return nil, err
	}
	for i, ref := range refs {
		if records[i].LeftOut && len(refs) > 1 {
			leftOut = append(leftOut, ref)
			continue
		}
		page, err := ref.secret.Open(records[i].Value)
		if errors.Is(err, collection.ErrMissingPage) {
			return nil, b.explainMissingPage()
		}
		if err != nil {
			return nil, err
		}
		id := ref.tree.page(ref.secret)
		b.e.pageCache.add(id, page)
		if err := b.retainPage(id, page); err != nil {
			return nil, err
		}
	}
	return leftOut, nil
}

// retainPage keeps a stored page for the rest of the batch, and charges its memory.
func (b *batch) retainPage(s pageID, page []byte) error {
	if !b.memory.mayRead(len(page)) {
		return ErrMemoryLimit
	}
	if err := b.reserveMemory(len(page) + pageCost); err != nil {
		return err
	}
	if b.pages.read == nil {
		b.pages.read = make(map[pageID][]byte)
	}
	b.pages.read[s] = page
	b.memory.read += len(page)
	b.memory.overhead += pageCost
	return nil
}

// explainMissingPage rereads the versions of the read set, which includes the root of the missing page. If a version
// has changed, the batch fails with errConflict. Otherwise the collection is damaged.
func (b *batch) explainMissingPage() error {
	b.failed = b.validate(b.records.readSet())
	if b.failed == nil {
		return collection.ErrMissingPage
	}
	b.pages.missed = true
	return b.failed
}
