package command

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file implements memory accounting. A command reserves memory from the server's budget (package budget) before it
// allocates the memory.
//
//  1. The arguments are charged when the command is admitted, or when MULTI queues it.
//  2. The keyspace engine charges the values that are read and written.
//  3. The server charges scratch space in proportion to the arguments. For a write, Call.find also charges scratch
//     space in proportion to the largest value read. A handler that needs more calls Call.Reserve. Scratch space is
//     released when the handler returns.
//  4. The methods that append to the reply charge it through Call.Fits.
//  5. If other commands hold the memory, the whole command, transaction or script is rolled back, waits, and runs
//     again. A handler cannot turn this condition into a reply. An individual command is rejected only if it needs more
//     than the budget can ever provide.

// These are the limits on a reply, and the estimates with which commands reserve memory.
const (
	MaxReply       = 32 << 20 // maximum bytes in a reply
	unchargedReply = 64 << 10 // replies up to this many bytes are not charged to the memory budget
	KeyCost        = 200      // estimated bytes of memory that a command needs per key
	ArgumentWork   = 320      // bytes of scratch space per argument of a running command
	elementCost    = 56       // bytes per collection.Element
	indexCost      = 56       // bytes of memory per map key
	SliceCost      = 24       // bytes per slice header
	streamItemCost = 96       // bytes of memory per stream entry in a growing slice
	foundCost      = 320      // bytes of memory per key returned by a scan
	// scannedElementCost is the memory in bytes per element that a scan of a paged collection appends to its result.
	scannedElementCost = 3 * elementCost
	// maxScanCost is the memory in bytes reserved for the largest possible result of one scan request.
	maxScanCost = 16 << 20
)

// grow reserves n more bytes of the memory budget for the command. If it fails, the command's handler must return the
// error unchanged.
func (c *Call) grow(n int) error {
	switch err := c.Memory.Grow(n); err {
	case budget.ErrTooLarge:
		return reply.OverMemoryLimit
	case budget.ErrBusy:
		c.Starved = true
		return err
	}
	return nil
}

// Reserve reserves n bytes of the memory budget for temporary data that the command's handler is about to allocate. If
// it fails, the handler must return the error unchanged.
func (c *Call) Reserve(n int) error {
	// A command on the fast path (c.Direct) needs no reservation. It uses little or no temporary memory.
	if c.Direct {
		return nil
	}
	err := c.grow(n)
	if err == nil {
		c.Scratch += n
	}
	return err
}

// ReleaseScratch shrinks the command's reservation of temporary memory to the given number of bytes, and returns the
// rest to the memory budget.
func (c *Call) ReleaseScratch(keep int) {
	if c.Scratch > keep {
		c.Memory.Shrink(c.Scratch - keep)
		c.Scratch = keep
	}
}

// slice returns the elements of the collection h in the index range [i, j), and reserves temporary memory for the
// result.
func (c *Call) slice(h *openCollection, i, j int) ([]collection.Element, error) {
	if err := c.Reserve(max(j-i, 0) * h.elementCost()); err != nil {
		return nil, err
	}
	return h.Slice(i, j), nil
}

// ReplyCopies is the number of copies of a reply in memory: one in the call and one in the connection's output buffer.
const ReplyCopies = 2

// Fits reports whether n more bytes may be appended to the command's reply, and reserves memory for them.
//
// If the bytes do not fit, Fits sets c.ReplyFull, and the client will get an error instead of the reply. A handler that
// appends in an unbounded loop must stop once c.ReplyFull is set.
func (c *Call) Fits(n int) bool {
	if c.Direct || c.ReplyFull {
		return !c.ReplyFull
	}
	n += len(c.Out)
	if n <= unchargedReply || n <= c.ReplyCharged {
		return true
	}
	c.ReplyFull = n > MaxReply || c.grow(ReplyCopies*(n-c.ReplyCharged)) != nil
	if !c.ReplyFull {
		c.ReplyCharged = n
	}
	return !c.ReplyFull
}

// prepareReply reserves memory in advance for a reply with n elements of typical size. If memory is short, the command
// then waits at the start, rather than halfway through its work.
func (c *Call) prepareReply(n int) {
	const typicalSize = 16
	if n <= unchargedReply/typicalSize || c.Direct || c.ReplyFull {
		return
	}
	if c.Memory.Prepare(ReplyCopies*typicalSize*min(n, MaxReply/typicalSize)) != nil {
		c.Starved, c.ReplyFull = true, true
	}
}

// ReleaseReply shrinks the memory reservation for the command's reply, so that it covers a reply of at most the given
// number of bytes.
func (c *Call) ReleaseReply(keep int) {
	if c.ReplyCharged > keep {
		c.Memory.Shrink(ReplyCopies * (c.ReplyCharged - keep))
		c.ReplyCharged = keep
	}
}
