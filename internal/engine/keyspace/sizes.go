package keyspace

import (
	"sync/atomic"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire/store"
)

// A store does not reveal the size of a value before the value is read. So the engine remembers the sizes of the large
// values that it has recently read or written, and reserves that much memory before it reads them again. The size is
// only a hint: each value is charged at its real size when it arrives, and is discarded immediately if that charge
// fails. Large here means above budget.Small, because many clients may each read several such values at once.

// sizeHints is a direct-mapped cache of the sizes of large values.
type sizeHints struct {
	// used is set once a large value has been cached. Until then, lookups need not hash the key.
	used  atomic.Bool
	slots [4096]atomic.Uint64 // each slot packs the upper 32 bits of a key's hash with the value's size
}

const sizeMask = 1<<32 - 1

// noteSize updates the size cache with the size, in bytes, of the value of record n.
func (e *Engine) noteSize(n store.Name, size int) {
	large := size > budget.Small
	if !large && !e.sizes.used.Load() {
		return
	}
	h := e.hash(&n)
	slot := &e.sizes.slots[h%uint64(len(e.sizes.slots))]
	if large {
		e.sizes.used.Store(true)
		slot.Store(h&^sizeMask | uint64(size))
	} else if old := slot.Load(); old&^sizeMask == h&^sizeMask {
		slot.CompareAndSwap(old, 0)
	}
}

// sizeHint returns the last known size in bytes of the value of record n, or 0 if the value was small or is unknown.
func (e *Engine) sizeHint(n store.Name) int {
	if !e.sizes.used.Load() {
		return 0
	}
	h := e.hash(&n)
	if slot := e.sizes.slots[h%uint64(len(e.sizes.slots))].Load(); slot&^sizeMask == h&^sizeMask {
		return int(slot & sizeMask)
	}
	return 0
}

// readHint estimates how many bytes of values a read of the named records will return.
func (e *Engine) readHint(names []store.Name) (size int) {
	if !e.sizes.used.Load() {
		return 0
	}
	for _, n := range names {
		size += e.sizeHint(n)
		if size > store.MaxRead && len(names) > 1 {
			return store.MaxRead
		}
	}
	return size
}

// Expect reserves memory in the lease l for reading the record n. It reserves twice the record's last known size, for
// the value and one copy. Call it before Load. It returns [budget.ErrBusy] if the memory is not available.
func (e *Engine) Expect(l *budget.Lease, n store.Name) error {
	size := e.sizeHint(n)
	// An allowance stands for both copies. Taking them from the pool instead makes a GET of 60 kB about 5% slower.
	if size <= budget.Small || size <= budget.Allowance && l.TakeAllowance() {
		return nil
	}
	return l.Prepare(2 * size)
}

// nameOf returns the name of the record that r uses.
func nameOf(r *store.Request) store.Name { return store.Name{DB: r.DB, Key: string(r.ID)} }

// expectRequest updates the memory estimates before the store request r is sent. For a read, it reserves memory in the
// lease l for the expected value. For a write, it remembers the size of the value for later reads.
func (e *Engine) expectRequest(l *budget.Lease, r *store.Request) error {
	switch {
	case !e.sizes.used.Load() && len(r.Data) <= budget.Small:
	case r.Op == store.Load && !r.Brief:
		return e.Expect(l, nameOf(r))
	case r.Op == store.Put, r.Op == store.Erase:
		e.noteSize(nameOf(r), len(r.Data))
	}
	return nil
}

// chargeResult charges the memory lease l for the value that the store request r returned, if the value is large. It
// charges twice the value's size, because the response holds a copy. It also remembers the size, to estimate later
// reads of the key.
func (e *Engine) chargeResult(l *budget.Lease, r *store.Request, result *store.Result) error {
	if r.Op == store.Load && !r.Brief && (len(result.Data) > budget.Small || e.sizes.used.Load()) {
		e.noteSize(nameOf(r), len(result.Data))
	}
	if len(result.Data) <= budget.Allowance {
		return nil
	}
	return l.Grow(2 * len(result.Data))
}
