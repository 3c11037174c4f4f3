package state

import (
	"bytes"

	"github.com/distcache/distcache/wire"
)

// A builder adds the sessions of a file to an index in a goroutine of its own, while the file is being read. Reading
// and indexing take about the same time. The builder keeps the order of the sessions.
type builder struct {
	index     *index
	batch     []loadedItem
	full      chan []loadedItem
	empty     chan []loadedItem
	duplicate chan bool // sent at the end: whether two sessions had the same id
}

// A found is a session in the file.
type loadedItem struct {
	metadata
	size  int // of its data
	idLen uint8
	id    [wire.MaxID]byte
	long  []byte // instead of id
}

const (
	buildBatch   = 1024 // sessions
	buildBatches = 4
)

// startBuilder starts a builder. Nobody else may use the index until end has returned.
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
	b.duplicate <- duplicate
}

// add passes an item to the builder. The caller may reuse id when add returns.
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

// end waits until all sessions are in the index. It tells whether two sessions had the same id; the index has only the
// first of them.
func (b *builder) finish() (duplicate bool) {
	b.full <- b.batch
	close(b.full)
	return <-b.duplicate
}
