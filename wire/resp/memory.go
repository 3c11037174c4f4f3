package resp

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file charges commands to the memory budget before their handlers run. See memory.go in package command for the
// rules of memory accounting.

const (
	// argumentCost is the memory in bytes charged per argument of a received command. It covers slice headers and the
	// key name.
	argumentCost  = 128
	compileFactor = 128 // bytes needed to compile each byte of script source
)

const memoryBusy = reply.Static("-OVERLOADED too many large commands are under way: try again, " +
	"or with fewer keys at a time\r\n")

// memoryRefusal returns the error reply for a failure to reserve memory from the budget.
func memoryRefusal(err error) reply.Static {
	if err == budget.ErrTooLarge {
		return reply.OverMemoryLimit
	}
	return memoryBusy
}

// admit reserves size bytes of memory from pool, waiting if necessary, and returns the number of bytes reserved. A
// small size, up to budget.Allowance, needs no reservation. If the memory does not become available, admit sends an
// error reply and returns false.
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

// holdQueued tells the connection how much memory the open transaction and the long delete take, including more bytes
// that they are about to take. It may wait for those bytes, and reports whether they are available.
func (cc *clientConn) holdQueued(more int) bool {
	if cc.longDelete != nil {
		more += cc.longDelete.memory.Used()
	}
	return cc.conn.Hold(cc.txMemory.Used() + more)
}

// runCost returns how many bytes of memory to reserve before calling the handler c.run. The estimate includes copies of
// the arguments, because the handler's reply may repeat them.
func (c *tableRow) runCost(s *Server, args [][]byte) int {
	size := 4*command.SizeOf(args) + command.ArgumentWork*len(args)
	if c.scratch != nil {
		size += c.scratch(s, args)
	}
	return size
}

// Lease implements [keyspace.Command]. It returns the call's share of the memory budget.
func (c *call) Lease() *budget.Lease { return &c.lease }
