package keyspace

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire"
)

// This file charges a batch's memory to the transactions in it. Each transaction pays for what the batch allocates
// while that transaction runs. The first transaction also pays for the initial read.
//
// A batch never waits for memory, because it holds key locks that other transactions need. A transaction that cannot
// get memory is rolled back, and then waits in Engine.Do without the locks.

const (
	// maxReadBytes limits the total size of the values that one batch may read.
	maxReadBytes = 32 << 20
	// maxWritten limits the total size in bytes of the values that a batch writes, if the batch has also read records.
	// It exceeds the maximum size of a commit, because a transaction may write intermediate results and delete them
	// again.
	maxWritten = 8 * wire.MaxChange
	// entryCost is the estimated memory, in bytes, needed to track one record that a transaction uses. It excludes the
	// record's key and value.
	entryCost = 384
	// undoCost is the estimated memory, in bytes, of one element of the undo log.
	undoCost = 192
	// commitCopies is the number of copies that the store makes of a commit: one each for encryption, the Raft log and
	// the state machine.
	commitCopies = 3
)

// A charge records how many bytes of a batch's memory were charged to one transaction's lease.
type charge struct {
	lease *budget.Lease
	size  int
}

// mayRead reports whether the batch may keep another value or page of the given size in bytes.
func (b *batch) mayRead(size int) bool {
	fits := b.readBytes+size <= maxReadBytes
	b.exhausted = b.exhausted || !fits
	return fits
}

// reserveMemory charges the running transaction for the memory that the batch has allocated since the previous charge.
// The argument is a further number of bytes that are about to be allocated. It fails with [budget.ErrBusy] or
// ErrMemoryLimit.
func (b *batch) reserveMemory(extra int) error {
	need := b.readBytes + b.overhead + b.notifications.size() + b.written +
		commitCopies*min(b.written, wire.MaxChange) + extra
	// The first budget.Allowance bytes are free. Otherwise one small transaction would be charged for the memory of the
	// other transactions in its batch.
	size := need - budget.Allowance - b.charged
	if size <= 0 {
		return nil
	}
	switch err := b.payer.Grow(size); err {
	case nil:
	case budget.ErrTooLarge:
		b.exhausted = true
		return ErrMemoryLimit
	default:
		return err
	}
	if n := len(b.charges); n == 0 || b.charges[n-1].lease != b.payer {
		b.charges = append(b.charges, charge{lease: b.payer})
	}
	b.charges[len(b.charges)-1].size += size
	b.charged += size
	return nil
}

// free discards all records of the batch and refunds its memory charges. It keeps the retry state.
func (b *batch) free() {
	for _, c := range b.charges {
		c.lease.Shrink(c.size)
	}
	*b = batch{e: b.e, ctx: b.ctx, store: b.store.forNextAttempt(), retry: b.retry}
}

// writtenSize returns the size in bytes of the uncommitted value in e, or 0 if there is none.
func (e *entry) writtenSize() int {
	if !e.changed || e.touched || e.current == nil {
		return 0
	}
	return len(e.current.Value)
}
