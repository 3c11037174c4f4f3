package state

import (
	"bytes"
	"slices"

	"github.com/distcache/distcache/internal/core/eviction"
	"github.com/distcache/distcache/wire"
)

// A builder inserts items into an index on a separate goroutine while the state file is being read. Reading and
// indexing take about equally long, so it pays to overlap them. Items are inserted in the order in which they were
// added.
type builder struct {
	index     *index
	batch     []loadedItem
	full      chan []loadedItem
	empty     chan []loadedItem
	duplicate chan bool // duplicate receives one value when the builder is done: true if two items had the same ID.
}

// A loadedItem is an item that has been read from the state file and is waiting to be indexed.
type loadedItem struct {
	metadata
	size  int // length of the item's data in bytes
	idLen uint8
	id    [wire.MaxID]byte
	long  []byte // long holds the item's ID if the ID is too long for the id array.
}

const (
	buildBatch   = 1024 // buildBatch is the number of items handed to the indexing goroutine at a time.
	buildBatches = 4
)

// startBuilder starts a goroutine that fills x. Nothing else may use x until finish has returned.
func startBuilder(x *index) *builder {
	b := &builder{index: x, duplicate: make(chan bool, 1),
		full: make(chan []loadedItem, buildBatches), empty: make(chan []loadedItem, buildBatches)}
	for range buildBatches {
		b.empty <- make([]loadedItem, 0, buildBatch)
	}
	b.batch = <-b.empty
	go b.run()
	return b
}

func (b *builder) run() {
	duplicate := false
	for batch := range b.full {
		for i := range batch {
			f := &batch[i]
			id := f.long
			if id == nil {
				id = f.id[:f.idLen]
			}
			if !b.index.add(id, f.metadata, f.size) {
				duplicate = true
			}
		}
		b.empty <- batch[:0]
	}
	b.index.rankByExpiry()
	b.duplicate <- duplicate
}

// rankByExpiry makes a loaded index evict first the records that expire first, in whatever order they were loaded.
func (x *index) rankByExpiry() {
	compare := func(a, b ref) int {
		p, q := x.at(a), x.at(b)
		return splitItemKey{p.expiry, p.seq}.compare(splitItemKey{q.expiry, q.seq})
	}
	if x.scans == nil { // Only records have a rank.
		return
	}
	wasLoadedInOrder := slices.IsSorted(x.order) && slices.IsSortedFunc(x.order, compare)
	if wasLoadedInOrder {
		return
	}
	slices.SortFunc(x.order, compare) // A sorted slice is a valid heap.
	x.uses = eviction.Table{}
	for i, r := range x.order {
		x.at(r).pos = uint32(i)
		x.noteWrite(r)
	}
}

// add queues an item for insertion into the index. The caller may reuse id after add returns.
func (b *builder) add(id []byte, a metadata, size int) {
	if len(b.batch) == cap(b.batch) {
		b.full <- b.batch
		b.batch = <-b.empty
	}
	b.batch = append(b.batch, loadedItem{metadata: a, size: size, idLen: uint8(len(id))})
	f := &b.batch[len(b.batch)-1]
	if copy(f.id[:], id) < len(id) {
		f.long = bytes.Clone(id)
	}
}

// finish waits until all queued items are in the index. It reports whether two items had the same ID, in which case the
// index keeps only the first.
func (b *builder) finish() (duplicate bool) {
	b.full <- b.batch
	close(b.full)
	return <-b.duplicate
}
