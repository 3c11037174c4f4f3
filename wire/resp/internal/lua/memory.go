package lua

import (
	"errors"
	"slices"
	"unsafe"
)

// This file limits the memory of a run. Go's garbage collector frees the memory, but cannot tell how much of it belongs
// to one run. So a run counts its own allocations, and from time to time traces its reachable values, like the mark
// phase of a mark-and-sweep collector, to deduct the garbage from the count.
//
//  1. Code calls Thread.Charge before it allocates. Any call to Charge may trace.
//  2. While Lua code runs, every value that is still needed is reachable from a root: a thread's stack, frames or
//     results, a per-run global such as KEYS, or Run.kept. Go code that holds a value while it evaluates an expression
//     or calls a function first puts the value on the stack with Thread.hold.
//  3. The trace cannot see what a library function is building. So everything that a library function charges counts
//     as reachable until the function returns.
//  4. The trace clears the unused parts of the stacks, so that Go can free what the trace did not count. Results are
//     therefore never returned in a slice of the stack.
//  5. A string never shares the bytes of a longer string, because only its own length is counted.

const (
	freeMemory        = 256 << 10 // bytes that a run may use without calling Limits.Reserve
	reserveChunkBytes = 256 << 10 // minimum bytes requested per call to Limits.Reserve
	minTraceInterval  = 128 << 10 // minimum bytes allocated between two regular traces

	valueSize    = 16  // bytes of a Value, without the data that it points to
	cellSize     = 48  // bytes charged for a captured variable
	functionSize = 128 // bytes charged for a closure, without its upvalues
	// minSharedString is the length from which a string is counted only once, however many values refer to it.
	minSharedString = 32
)

// A memoryAccount tracks the memory of a run. All amounts are in bytes.
type memoryAccount struct {
	limit   int
	reserve func(bytes int) error

	used      int // reachable memory at the last trace, plus all allocations since
	reserved  int // memory that the run may use without calling reserve again
	traceAt   int // value of used above which the next trace is due
	permanent int // part of used that counts as reachable until the run ends
	// traces is the number of traces so far. An object whose field traced has this value has been visited by the latest
	// trace.
	traces uint32
}

func newMemoryAccount(l Limits) memoryAccount {
	return memoryAccount{limit: l.Memory, reserve: l.Reserve, reserved: freeMemory, traceAt: min(freeMemory, l.Memory)}
}

// Charge adds bytes to the memory that the run uses, and aborts the run if that exceeds its limit. Call it before
// allocating. Large allocations also cost steps, for the time that it takes to fill them.
func (t *Thread) Charge(bytes int) {
	m := &t.memory
	if bytes < 0 || bytes > m.limit {
		t.Abort(ErrMemory)
	}
	if m.used+bytes > min(m.traceAt, m.reserved) {
		t.makeRoom(bytes)
	}
	m.used += bytes
	if t.native != nil {
		t.nativeBytes += bytes
	}
	if bytes >= longString {
		t.Spend(bytes / longString)
	}
}

// makeRoom deducts garbage or reserves more memory, so that the run may allocate bytes more. It aborts the run if that
// is impossible.
func (t *Thread) makeRoom(bytes int) {
	m := &t.memory
	if m.used+bytes > m.traceAt && m.used+bytes <= m.limit {
		t.trace(bytes)
	}
	err := m.reserveFor(bytes)
	if errors.Is(err, ErrMemory) {
		// Continue only with a sixteenth to spare. With less, the run would spend nearly all of its time tracing.
		t.trace(bytes)
		err = m.reserveFor(bytes + m.used/16)
	}
	if err != nil {
		t.Abort(err)
	}
}

// reserveFor makes sure that the reservation covers bytes in addition to the memory in use.
func (m *memoryAccount) reserveFor(bytes int) error {
	if m.used+bytes > m.limit {
		return ErrMemory
	}
	missing := m.used + bytes - m.reserved
	if missing <= 0 {
		return nil
	}
	n := max(missing, reserveChunkBytes)
	if m.reserve != nil {
		if err := m.reserve(n); err != nil {
			return err
		}
	}
	m.reserved += n
	return nil
}

// hold pushes v on the stack, so that v counts as reachable until the caller restores t.stack and t.top.
func (t *Thread) hold(v Value) { t.alloc(1)[0] = v }

// evalHolding evaluates e. The value held, which the caller needs afterwards, counts as reachable meanwhile.
func (f *frame) evalHolding(held Value, e expr) Value {
	if _, is := held.(float64); is {
		return e(f)
	}
	stack, top := f.t.stack, f.t.top
	f.t.hold(held)
	v := e(f)
	f.t.stack, f.t.top = stack, top
	return v
}

// Keep makes v count as reachable until the run ends. Call it for a value that only Go code refers to.
func (t *Thread) Keep(v Value) {
	t.kept = append(t.kept, v)
	t.Charge(itemSize)
}

// trace deducts the run's garbage from its used memory, and schedules the next trace. pending is the number of bytes
// that the caller is about to allocate.
func (r *Run) trace(pending int) {
	m := &r.memory
	m.traces++
	tr := tracer{number: m.traces, bytes: m.permanent + itemSize*len(r.kept)}
	for _, p := range r.globals.pairs[:r.variables] {
		tr.visit(p.value)
	}
	tr.visitAll(r.kept)
	tr.scanThread(r.main)
	for _, co := range r.coroutines {
		if co.status == "running" || co.status == "normal" {
			tr.visit(co)
		}
	}
	tr.drain()
	r.sweepCoroutines(&tr)
	m.used = tr.bytes
	m.traceAt = min(m.used+pending+max(tr.bytes/2, minTraceInterval), m.limit)
	r.Spend(tr.visits / 8)
}

// sweepCoroutines forgets the finished coroutines, and stops those that two consecutive traces have found unreachable.
// One trace is not enough, because it can miss the value that its caller is just about to store.
func (r *Run) sweepCoroutines(tr *tracer) {
	var spared []Value
	r.coroutines = slices.DeleteFunc(r.coroutines, func(co *Coroutine) bool {
		wasUnreachable := co.unreachable
		if co.unreachable = co.traced != tr.number; co.unreachable && wasUnreachable {
			co.stop()
			return true
		}
		if co.unreachable && co.status != "dead" {
			spared = append(spared, co)
		}
		return co.status == "dead"
	})
	tr.visitAll(spared)
	tr.drain()
}

// A tracer adds up the sizes of the values that are reachable from the roots of a run.
type tracer struct {
	number  uint32 // identifies this trace in the field traced of the visited objects
	bytes   int
	visits  int
	pending []Value            // objects that have been visited, but whose contents have not
	strings map[*byte]struct{} // addresses of the long strings that have been counted
}

// firstVisit marks an object as visited, and reports whether it was unmarked. traced points to the object's mark.
func (tr *tracer) firstVisit(traced *uint32) bool {
	first := *traced != tr.number
	*traced = tr.number
	return first
}

func (tr *tracer) visitAll(values []Value) {
	for _, v := range values {
		tr.visit(v)
	}
}

// visit counts v if it is a string. It queues v for drain if v is an object that can refer to other values. It never
// marks read-only tables or functions without upvalues, because concurrent runs may share them.
func (tr *tracer) visit(v Value) {
	tr.visits++
	first := false
	switch v := v.(type) {
	case string:
		tr.countString(v)
	case *Table:
		first = v != nil && !v.readOnly && tr.firstVisit(&v.traced)
	case *Function:
		if v != nil && len(v.up) == 0 {
			tr.bytes += functionSize
		}
		first = v != nil && len(v.up) > 0 && tr.firstVisit(&v.traced)
	case *cell:
		first = tr.firstVisit(&v.traced)
	case *Coroutine:
		first = tr.firstVisit(&v.traced)
	}
	if first {
		tr.pending = append(tr.pending, v)
	}
}

func (tr *tracer) countString(s string) {
	tr.bytes += valueSize
	if len(s) >= minSharedString {
		if _, counted := tr.strings[unsafe.StringData(s)]; counted {
			return
		}
		if tr.strings == nil {
			tr.strings = make(map[*byte]struct{})
		}
		tr.strings[unsafe.StringData(s)] = struct{}{}
		tr.bytes += 2 * valueSize // the entry in tr.strings
	}
	tr.bytes += len(s)
}

// drain counts the queued objects and everything that is reachable from them.
func (tr *tracer) drain() {
	for len(tr.pending) > 0 {
		v := tr.pending[len(tr.pending)-1]
		tr.pending = tr.pending[:len(tr.pending)-1]
		switch v := v.(type) {
		case *Table:
			tr.bytes += v.size()
			tr.visit(v.meta)
			tr.visitAll(v.list)
			for _, p := range v.pairs {
				tr.visit(p.key)
				tr.visit(p.value)
			}
		case *Function:
			tr.bytes += functionSize + 8*len(v.up)
			for _, c := range v.up {
				tr.visit(c)
			}
		case *cell:
			tr.bytes += cellSize
			tr.visit(v.v)
		case *Coroutine:
			tr.bytes += coroutineSize + valueSize*len(v.passed)
			tr.visit(v.fn)
			tr.visitAll(v.passed)
			tr.scanThread(v.thread)
			if v.err != nil {
				tr.visit(v.err.Value)
			}
		}
	}
}

// scanThread counts t's stacks and visits the values on them. It drops t's references to values that are no longer in
// use.
func (tr *tracer) scanThread(t *Thread) {
	tr.bytes += t.peak*levelSize + t.nativeBytes
	clear(t.stack.values[t.top:])
	t.stack.next = nil
	for c := t.firstChunk; c != nil; c = c.next {
		tr.bytes += valueSize * len(c.values)
		tr.visitAll(c.values)
	}
	for _, f := range t.frames[:t.depth] {
		f.ret, f.tail = nil, nil
		tr.visit(f.fn)
		tr.bytes += valueSize * len(f.rest)
		tr.visitAll(f.rest)
	}
	clear(t.frames[t.depth:])
	t.frames = t.frames[:t.depth]
	// Copy the buffers instead of clearing their unused parts, because a library function may be appending to them.
	t.results, t.tailArgs = slices.Clone(t.results), slices.Clone(t.tailArgs)
	tr.bytes += valueSize * (len(t.results) + len(t.tailArgs))
	tr.visitAll(t.results)
	tr.visitAll(t.tailArgs)
}
