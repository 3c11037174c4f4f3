package keyspace

import (
	"sync/atomic"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/wire/store"
)

// A store does not tell the size of a value before it is read. So the engine remembers the sizes of the large values
// that it has recently read or written, and takes that much memory before it reads them again. The size is only a hint:
// each value is charged again when it has arrived, and is dropped at once if that fails.

// sizeHints is a direct-mapped cache of the sizes of large values.
type sizeHints struct {
	used  atomic.Bool         // some value was large, so lookups are worth a hash
	slots [4096]atomic.Uint64 // the high half of a name's hash, and the size
}

const sizeMask = 1<<32 - 1

// noteSize records that the value of n has size bytes.
func (e *Engine) noteSize(n store.Name, size int) {
	large := size > budget.Allowance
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

// sizeHint returns the size that the value of n last had, or 0 if it was small or is unknown.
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

// readHint returns how many bytes of values a read of names is expected to return.
func (e *Engine) readHint(names []store.Name) (size int) {
	for _, n := range names {
		if size += e.sizeHint(n); size > store.MaxRead && len(names) > 1 {
			return store.MaxRead
		}
	}
	return size
}

// Expect makes l hold the memory for the expected value of n and a copy of it, before the caller reads it with Load.
// The error is [budget.ErrBusy].
func (e *Engine) Expect(l *budget.Lease, n store.Name) error { return l.Prepare(2 * e.sizeHint(n)) }

// expectRequest is Expect for a single request. For a write it updates the hint.
func (e *Engine) expectRequest(l *budget.Lease, r *store.Request) error {
	switch {
	case !e.sizes.used.Load() && len(r.Data) <= budget.Allowance:
	case r.Op == store.Load && !r.Brief:
		return e.Expect(l, store.Name{Key: string(r.ID)})
	case r.Op == store.Put, r.Op == store.Erase:
		e.noteSize(store.Name{Key: string(r.ID)}, len(r.Data))
	}
	return nil
}

// chargeResult charges the value that a single request has read, and its copy in the response.
func (e *Engine) chargeResult(l *budget.Lease, r *store.Request, result *store.Result) error {
	large := len(result.Data) > budget.Allowance
	if r.Op == store.Load && !r.Brief && (large || e.sizes.used.Load()) {
		e.noteSize(store.Name{Key: string(r.ID)}, len(result.Data))
	}
	if !large {
		return nil
	}
	return l.Grow(2 * len(result.Data))
}
