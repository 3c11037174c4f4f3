package resp

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/collection"
)

// Commands take their memory from the server's budget (package budget) before they allocate it.
//
//  1. The arguments are charged when the command is admitted, or queued by MULTI.
//  2. The engine charges the values that are read and written.
//  3. carryOut charges scratch space in proportion to the arguments, and find in proportion to the largest value that a
//     writing command reads. A handler that needs more calls reserve. Scratch space is free again when it returns.
//  4. The functions that append to the reply call fits.
//  5. If other commands hold the memory, the whole command, transaction or script is rolled back, waits, and runs
//     again. No handler can turn that into a reply. Only a need that the budget can never meet refuses a single
//     command.

const (
	argumentCost   = 128 // per argument of an admitted command: its slice headers and its name
	argumentWork   = 320 // per argument of a running command: its slot in a collection, or the like
	elementCost    = 56  // per collection.Element
	indexCost      = 56  // per key of a map
	sliceCost      = 24  // per slice header
	streamItemCost = 96  // per entry of a stream in a growing slice
	compileFactor  = 128 // per byte of a script's text, while it is compiled
	foundCost      = 320 // per key that a step of a scan returns
	// maxScanCost is the memory for the largest step of a scan.
	maxScanCost = 16 << 20
)

const (
	memoryBusy      = staticReply("-ERR too many large commands are under way: try again, or with fewer keys at a time\r\n")
	overMemoryLimit = staticReply("-ERR this command needs more memory than the server's -memory-limit allows\r\n")
)

// memoryRefusal returns the reply for an error of package budget.
func memoryRefusal(err error) staticReply {
	if err == budget.ErrTooLarge {
		return overMemoryLimit
	}
	return memoryBusy
}

func sizeOf(args [][]byte) (size int) {
	for _, arg := range args {
		size += len(arg)
	}
	return size
}

// admit waits for size bytes of pool, unless that is within the allowance, and returns the number of bytes taken. If
// the wait fails, it refuses the command.
func (cc *clientConn) admit(pool *budget.Pool, size int) (taken int, ok bool) {
	if size <= budget.Allowance {
		return 0, true
	}
	if err := cc.conn.Admit(pool, size); err != nil {
		cc.refuse(memoryRefusal(err))
		return 0, false
	}
	return size, true
}

// runCost returns the memory for command.run, whose reply may repeat the arguments.
func (c *command) runCost(s *Server, args [][]byte) int {
	size := 4*sizeOf(args) + argumentWork*len(args)
	if c.scratch != nil {
		size += c.scratch(s, args)
	}
	return size
}

// Lease implements [keyspace.Order].
func (c *call) Lease() *budget.Lease { return &c.lease }

// grow charges n bytes to the lease. The error is for the handler to return.
func (c *call) grow(n int) error {
	switch err := c.memory.Grow(n); err {
	case budget.ErrTooLarge:
		return overMemoryLimit
	case budget.ErrBusy:
		c.starved = true
		return err
	}
	return nil
}

// reserve charges n bytes of scratch space that the handler is about to allocate. The error is for it to return.
func (c *call) reserve(n int) error {
	if c.direct { // The value and the arguments are small, or the handler needs no scratch space.
		return nil
	}
	err := c.grow(n)
	if err == nil {
		c.scratch += n
	}
	return err
}

// releaseScratch cancels the charges for scratch space beyond the first keep bytes.
func (c *call) releaseScratch(keep int) {
	if c.scratch > keep {
		c.memory.Shrink(c.scratch - keep)
		c.scratch = keep
	}
}

// slice returns the elements of h from i to j, without j, in scratch space.
func (c *call) slice(h *openCollection, i, j int) ([]collection.Element, error) {
	if err := c.reserve(max(j-i, 0) * elementCost); err != nil {
		return nil, err
	}
	return h.Slice(i, j), nil
}

// reserveEntries charges a list of up to count entries of s. A count of 0 means all.
func (c *call) reserveEntries(s *openStream, count int64) error {
	n := int64(s.Len())
	if count > 0 && count < n/2 {
		n = 2 * count
	}
	return c.reserve(int(n) * streamItemCost)
}

// replyCopies is how often a reply is in memory: in the call, and in the connection's buffer.
const replyCopies = 2

// fits charges n more bytes of the reply, and reports whether they may be appended. If not, the command is refused when
// its handler returns. A handler whose reply has no other bound must stop when c.full is set.
func (c *call) fits(n int) bool {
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

// expect takes the memory for a reply of n typical elements in advance. A command that would run out of memory halfway
// then waits before it has done the work.
func (c *call) prepareReply(n int) {
	const typicalSize = 16
	if n <= unchargedReply/typicalSize || c.direct || c.replyFull {
		return
	}
	if c.memory.Prepare(replyCopies*typicalSize*min(n, maxReply/typicalSize)) != nil {
		c.starved, c.replyFull = true, true
	}
}

// releaseReply cancels the charges for the reply beyond its first keep bytes.
func (c *call) releaseReply(keep int) {
	if c.replyCharged > keep {
		c.memory.Shrink(replyCopies * (c.replyCharged - keep))
		c.replyCharged = keep
	}
}
