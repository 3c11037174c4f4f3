package resp

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/collection"
)

// This file implements memory accounting. A command reserves memory from the server's budget (package budget) before it
// allocates the memory.
//
//  1. The arguments are charged when the command is admitted, or when MULTI queues it.
//  2. The keyspace engine charges the values that are read and written.
//  3. The server charges scratch space in proportion to the arguments. For a write, Call.find also charges scratch
//     space in proportion to the largest value read. A handler that needs more calls Call.reserve. Scratch space is
//     released when the handler returns.
//  4. The methods that append to the reply charge it through Call.fits.
//  5. If other commands hold the memory, the whole command, transaction or script is rolled back, waits, and runs
//     again. A handler cannot turn this condition into a reply. An individual command is rejected only if it needs more
//     than the budget can ever provide.

const (
	maxReply       = 32 << 20 // maximum bytes in a reply
	unchargedReply = 64 << 10 // replies up to this many bytes are not charged to the memory budget
	keyCost        = 200      // estimated bytes of memory that a command needs per key
	argumentWork   = 320      // bytes of scratch space per argument of a running command
	elementCost    = 56       // bytes per collection.Element
	indexCost      = 56       // bytes of memory per map key
	sliceCost      = 24       // bytes per slice header
	streamItemCost = 96       // bytes of memory per stream entry in a growing slice
	foundCost      = 320      // bytes of memory per key returned by a scan
	// maxScanCost is the memory in bytes reserved for the largest possible result of one scan request.
	maxScanCost = 16 << 20
)

// grow reserves n more bytes of the memory budget for the command. If it fails, the command's handler must return the
// error unchanged.
func (c *Call) grow(n int) error {
	switch err := c.memory.Grow(n); err {
	case budget.ErrTooLarge:
		return overMemoryLimit
	case budget.ErrBusy:
		c.starved = true
		return err
	}
	return nil
}

// reserve reserves n bytes of the memory budget for temporary data that the command's handler is about to allocate. If
// it fails, the handler must return the error unchanged.
func (c *Call) reserve(n int) error {
	// A command on the fast path (c.direct) needs no reservation. It uses little or no temporary memory.
	if c.direct {
		return nil
	}
	err := c.grow(n)
	if err == nil {
		c.scratch += n
	}
	return err
}

// releaseScratch shrinks the command's reservation of temporary memory to the given number of bytes, and returns the
// rest to the memory budget.
func (c *Call) releaseScratch(keep int) {
	if c.scratch > keep {
		c.memory.Shrink(c.scratch - keep)
		c.scratch = keep
	}
}

// slice returns the elements of the collection h in the index range [i, j), and reserves temporary memory for the
// result.
func (c *Call) slice(h *openCollection, i, j int) ([]collection.Element, error) {
	if err := c.reserve(max(j-i, 0) * h.elementCost()); err != nil {
		return nil, err
	}
	return h.Slice(i, j), nil
}

// replyCopies is the number of copies of a reply in memory: one in the call and one in the connection's output buffer.
const replyCopies = 2

// fits reports whether n more bytes may be appended to the command's reply, and reserves memory for them.
//
// If the bytes do not fit, fits sets c.replyFull, and the client will get an error instead of the reply. A handler that
// appends in an unbounded loop must stop once c.replyFull is set.
func (c *Call) fits(n int) bool {
	if c.direct || c.replyFull {
		return !c.replyFull
	}
	n += len(c.out)
	if n <= unchargedReply || n <= c.replyCharged {
		return true
	}
	if c.replyFull = n > maxReply || c.grow(replyCopies*(n-c.replyCharged)) != nil; !c.replyFull {
		c.replyCharged = n
	}
	return !c.replyFull
}

// prepareReply reserves memory in advance for a reply with n elements of typical size. If memory is short, the command
// then waits at the start, rather than halfway through its work.
func (c *Call) prepareReply(n int) {
	const typicalSize = 16
	if n <= unchargedReply/typicalSize || c.direct || c.replyFull {
		return
	}
	if c.memory.Prepare(replyCopies*typicalSize*min(n, maxReply/typicalSize)) != nil {
		c.starved, c.replyFull = true, true
	}
}

// releaseReply shrinks the memory reservation for the command's reply, so that it covers a reply of at most the given
// number of bytes.
func (c *Call) releaseReply(keep int) {
	if c.replyCharged > keep {
		c.memory.Shrink(replyCopies * (c.replyCharged - keep))
		c.replyCharged = keep
	}
}
