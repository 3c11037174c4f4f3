package keyspace

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire"
)

// A batch's memory is charged to the leases of its transactions. Each transaction pays for the memory that the batch
// allocates while the transaction runs, and the first transaction also pays for the initial read. A batch never waits
// for memory, because it holds key locks. A transaction that cannot get memory is rolled back, and waits in Engine.Do.

const (
	// maxReadBytes limits the total size of the values that one batch may read.
	maxReadBytes = 32 << 20
	// maxWritten limits the total size in bytes of the values that a batch writes, if the batch has also read records.
	// It exceeds the maximum size of a commit, because a transaction may write intermediate results and delete them
	// again.
	maxWritten = 8 * wire.MaxChange
	// entryCost is the estimated memory overhead, in bytes, of one record in a batch: its entry, its index slot and its
	// part of the commit. It excludes the key and the value.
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

// reserveMemory charges the running transaction's lease for the batch's uncharged memory, plus extra bytes that are
// about to be allocated. It fails with [budget.ErrBusy] or ErrMemoryLimit.
func (b *batch) reserveMemory(extra int) error {
	need := b.readBytes + b.overhead + b.written + commitCopies*min(b.written, wire.MaxChange) + extra
	// Do not charge the first Allowance bytes of the batch. Small transactions can then share a batch without paying
	// for each other's memory.
	size := need - budget.Allowance - b.charged
	if size <= 0 {
		return nil
	}
	switch err := b.payer.Grow(size); err {
	case nil:
	case budget.ErrTooLarge:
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
	*b = batch{e: b.e, ctx: b.ctx, retry: b.retry}
}

// writtenSize returns the size in bytes of the uncommitted value in e, or 0 if there is none.
func (e *entry) writtenSize() int {
	if !e.changed || e.current == nil {
		return 0
	}
	return len(e.current.Value)
}
