package keyspace

import (
	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire"
)

// The memory of a batch is charged to the leases of its works: each work pays for what the batch grows by while it
// runs, and the first work pays for the initial read. A batch never waits for memory, because it holds turns. A work
// that finds none is rolled back, and waits in Engine.Do.

const (
	// maxReadBytes is the most bytes of values that one batch may read.
	maxReadBytes = 32 << 20
	// maxWritten is the most bytes of values that a batch with conditions may have written. It exceeds the size of a
	// commit, because a transaction may store intermediate results and delete them again.
	maxWritten = 8 * wire.MaxChange
	// entryCost is the memory for one record of a batch besides its key and value: the entry, its index and its part of
	// the commit.
	entryCost = 384
	// undoCost is the memory for one element of the undo log.
	undoCost = 192
	// commitCopies is how many copies of a commit the store makes: to seal it, for the log, and for its state.
	commitCopies = 3
)

// A charge is what one work has paid for its batch.
type charge struct {
	lease *budget.Lease
	size  int
}

// reserveMemory makes sure that the batch's memory is paid for, with extra bytes that it is about to allocate. The
// error is [budget.ErrBusy] or ErrMemoryLimit.
func (b *batch) reserveMemory(extra int) error {
	need := b.readBytes + b.overhead + b.written + commitCopies*min(b.written, wire.MaxChange) + extra
	size := need - budget.Allowance - b.charged // Small works may share a batch without paying for each other.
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

// free forgets all records of the batch, and cancels its charges.
func (b *batch) free() {
	for _, c := range b.charges {
		c.lease.Shrink(c.size)
	}
	*b = batch{e: b.e, ctx: b.ctx, retry: b.retry}
}

// writtenSize returns the size of the value that a work has stored in e.
func (e *entry) writtenSize() int {
	if !e.changed || e.current == nil {
		return 0
	}
	return len(e.current.Value)
}
