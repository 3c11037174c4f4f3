package resp

import "github.com/distcache/distcache/wire"

// drainHeadroom is the number of bytes that lists, sets, sorted sets and streams must leave unused below the maximum
// value size, [wire.MaxLongValue].
//
// Without this margin, clients could not consume a full collection. XREADGROUP grows a stream by adding pending
// entries. LMOVE, SMOVE and queue scripts write a second collection in the same commit.
const drainHeadroom = 128 << 10

// fitsCollection reports whether a collection of size bytes is within the size limit. old is the record that the
// collection replaces, or nil. A collection that does not grow always fits, even if it was stored under a higher limit.
func (c *call) fitsCollection(kind wire.Type, old *wire.Record, size int) bool {
	limit := c.s.cfg.MaxValue
	if kind != wire.TypeHash {
		limit = min(limit, wire.MaxLongValue-drainHeadroom)
	}
	return size <= max(limit, len(valueOf(old)))
}
