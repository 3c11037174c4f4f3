package raftstore

import (
	"context"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

var _ budget.Neighbor = storeExtension{}

// CommandMemory implements [budget.Neighbor].
func (s storeExtension) CommandMemory() int {
	if n := s.node.Load(); n != nil {
		return n.CommandMemory()
	}
	return budget.MinSize
}

// maxForwardedBytes limits the large writes that a follower with the smallest budget has in flight to the leader. A
// larger write is forwarded alone. The leader commits one large entry at a time, so more writes would only wait there.
const maxForwardedBytes = 2 << 20

// admitForward waits until n has the memory to forward ops, and returns a function that releases that memory.
// Forwarding makes two more copies of a write. The smallest budget exceeds what a full node has to spare, so
// the copies of many large writes would kill the node. The error is errRetry, because nothing has been sent.
func (s *Store) admitForward(ctx context.Context, n *node, ops []entry.Op) (release func(), err error) {
	var size int64
	for i := range ops {
		size += int64(len(ops[i].Data))
	}
	if size <= budget.Allowance || n.CommandMemory() > budget.MinSize {
		return func() {}, nil
	}
	size = min(size, maxForwardedBytes)
	if s.forwardedBytes.Acquire(ctx, size) != nil {
		return nil, errRetry
	}
	return func() { s.forwardedBytes.Release(size) }, nil
}
