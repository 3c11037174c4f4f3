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

// A memoryAccount counts the memory of a batch in bytes, and charges it to the leases of the batch's transactions.
type memoryAccount struct {
	read     int // the values and pages read from the store
	written  int // the uncommitted values, including older values kept for rollback
	largest  int // the largest value or page that has been read
	overhead int // an estimate for the entries and the undo log, excluding values

	payer   *budget.Lease // the lease of the running transaction, to which new allocations are charged
	charges []charge
	charged int // the sum of charges
	// hasAllowance is true once a payer has taken its allowance, which then covers as much of the batch's memory too.
	hasAllowance bool

	// dropped is the out-of-memory error, if any, that made the batch discard a value that it had just read.
	dropped error
	// exhausted is true if the batch has reached a memory limit, which its transactions might not reach one by one.
	exhausted bool
}

// mayRead reports whether there is room for another value or page of the given size in bytes.
func (m *memoryAccount) mayRead(size int) bool {
	fits := m.read+size <= maxReadBytes
	m.exhausted = m.exhausted || !fits
	m.largest = max(m.largest, size)
	return fits
}

// reserve charges m.payer for the memory that has been counted since the previous charge, and for extra bytes that m
// does not count. It fails with [budget.ErrBusy] or ErrMemoryLimit.
func (m *memoryAccount) reserve(extra int) error {
	need := m.read + m.overhead + m.written + commitCopies*min(m.written, wire.MaxChange) + extra
	if need <= budget.Small {
		return nil
	}
	// The allowance keeps one small transaction from being charged for the other transactions in its batch.
	size := need - m.charged
	m.hasAllowance = m.hasAllowance || m.payer.TakeAllowance()
	if m.hasAllowance {
		size -= budget.Allowance
	}
	if size <= 0 {
		return nil
	}
	m.payer.Handles(max(m.largest, min(m.written, wire.MaxChange)), max(m.read, m.written))
	switch err := m.payer.Grow(size); err {
	case nil:
	case budget.ErrTooLarge:
		m.exhausted = true
		return ErrMemoryLimit
	default:
		return err
	}
	if n := len(m.charges); n == 0 || m.charges[n-1].lease != m.payer {
		m.charges = append(m.charges, charge{lease: m.payer})
	}
	m.charges[len(m.charges)-1].size += size
	m.charged += size
	return nil
}

// refund returns all charges to their leases. The account must not be used afterwards.
func (m *memoryAccount) refund() {
	for _, c := range m.charges {
		c.lease.Shrink(c.size)
	}
}

// reserveMemory charges the running transaction for the memory that the batch has allocated since the previous charge,
// and for extra bytes that are about to be allocated. It fails with [budget.ErrBusy] or ErrMemoryLimit.
func (b *batch) reserveMemory(extra int) error {
	return b.memory.reserve(b.notifications.size() + extra)
}
