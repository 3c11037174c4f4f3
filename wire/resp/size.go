package resp

import "github.com/distcache/distcache/wire"

// drainHeadroom is how many bytes below [wire.MaxLongValue] lists, sets, sorted sets and streams stop growing.
// Consumers need the spare bytes to drain a full collection: XREADGROUP adds pending entries to the stream, and LMOVE,
// SMOVE and queue scripts write a second collection in the same commit.
const drainHeadroom = 128 << 10

// fitsCollection reports whether a command may store a collection of size bytes in place of old, which may be nil.
// A change that does not grow the value always fits, even if the value was stored under a higher limit.
func (c *call) fitsCollection(kind wire.Type, old *wire.Record, size int) bool {
	limit := c.s.cfg.MaxValue
	if kind != wire.TypeHash {
		limit = min(limit, wire.MaxLongValue-drainHeadroom)
	}
	return size <= max(limit, len(valueOf(old)))
}
