package command

import (
	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
)

// drainHeadroom is the number of bytes that flat lists, sets, sorted sets and streams must leave unused below the
// maximum value size, [wire.MaxLongValue].
//
// Without this margin, clients could not consume a full collection. XREADGROUP grows a stream by adding pending
// entries. LMOVE, SMOVE and queue scripts write a second collection in the same commit.
const drainHeadroom = 128 << 10

// maxCollectionSize returns the maximum size in bytes of a collection. paged says whether the collection is stored in
// pages or as one value. Settings.MaxValue limits a collection in pages only if the setting is below its default.
func (c *Call) maxCollectionSize(kind wire.Type, paged bool) int {
	switch limit := c.Settings.MaxValue; {
	case paged && limit == wire.MaxLongValue:
		return collection.MaxSize
	case paged || kind == wire.TypeHash:
		return limit
	default:
		return min(limit, wire.MaxLongValue-drainHeadroom)
	}
}

// fitsCollection reports whether a flat collection of size bytes is within the size limit. old is the record that the
// collection replaces, or nil. A collection that does not grow always fits, even if it was stored under a higher limit.
func (c *Call) fitsCollection(kind wire.Type, old *wire.Record, size int) bool {
	return size <= max(c.maxCollectionSize(kind, false), len(valueOf(old)))
}
