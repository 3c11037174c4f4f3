package lua

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

const (
	// maxCalls is the maximum depth of a thread's Lua calls, as in Redis.
	maxCalls = 20_000
	// maxLevels limits the combined nesting depth of a thread's calls and expressions, and thereby the size of its Go
	// stack.
	maxLevels = 500_000
	// levelSize is the approximate number of bytes of goroutine stack that one nesting level uses.
	levelSize = 256
	// nativeLevels is how much a thread's nesting depth grows when a Go library function, such as pcall, calls back
	// into Lua.
	nativeLevels = 250
	// maxNativeLevels limits the part of a thread's nesting depth that library functions use. It lets calls back into
	// Lua nest 200 deep, as in standard Lua.
	maxNativeLevels = 200 * nativeLevels
)

// A Thread holds the execution state of a Lua program or of one of its coroutines.
type Thread struct {
	*Run
	co *Coroutine // nil for the main thread

	frames []*frame // active frames, followed by spare frames for reuse
	depth  int      // number of active frames
	levels int
	// nativeDepth is the part of levels that library functions use.
	nativeDepth int
	// peak is the deepest nesting of Lua calls and expressions that the thread has reached so far. Memory for the Go
	// stack is charged only when the thread nests deeper than peak.
	peak int

	firstChunk *chunk
	stack      *chunk // chunk that holds the top of the stack
	top        int    // index of the first unused element of stack.values

	results  []Value   // results of the most recent call
	tailArgs []Value   // arguments of the pending tail call
	native   *Function // running library function, or nil while Lua code runs
	// byNative is true if the running library function was called from Go code, such as pcall, rather than from Lua
	// code.
	byNative bool
	thrown   *Error // error that is propagating and has not been caught yet
	// nativeBytes is the memory that the thread's unfinished library functions have charged.
	nativeBytes int
}

// A Run holds the state of one execution of a program. The main thread and all its coroutines share it.
type Run struct {
	budget
	memory    memoryAccount
	main      *Thread
	globals   *Table
	variables int     // number of per-run globals, such as KEYS, at the start of globals.pairs
	kept      []Value // values passed to [Thread.Keep]
	random    random

	// Host is the value that was passed to [Program.Run]. Library functions supplied by the embedding package keep
	// their state in it.
	Host any

	coroutines []*Coroutine // coroutines whose goroutines may still exist
}

// A frame is the activation record of one call of a Lua function.
type frame struct {
	t    *Thread
	fn   *Function
	vars []Value // values of the function's local variables
	rest []Value // variadic arguments
	ret  []Value // return values
	tail *Function

	line   int  // current source line, for error messages
	method bool // whether the current call uses method syntax (a:b())
}

// A chunk is one segment of a thread's value stack. An allocation that does not fit in a chunk goes to the next chunk.
type chunk struct {
	values []Value
	next   *chunk
}

const firstChunkSize = 64

func newThread(r *Run) *Thread {
	first := &chunk{values: make([]Value, firstChunkSize)}
	return &Thread{Run: r, firstChunk: first, stack: first}
}

// alloc allocates n slots on the value stack. The slots are not cleared. They stay allocated until the caller restores
// t.stack and t.top.
func (t *Thread) alloc(n int) []Value {
	if t.top+n > len(t.stack.values) {
		t.grow(n)
	}
	from := t.top
	t.top += n
	return t.stack.values[from:t.top:t.top]
}

func (t *Thread) grow(n int) {
	if t.stack.next == nil || len(t.stack.next.values) < n {
		size := max(2*len(t.stack.values), n)
		t.Charge(16 * size)
		t.stack.next = &chunk{values: make([]Value, size)}
	}
	t.stack, t.top = t.stack.next, 0
}

// extend returns the Lua values in a, followed by the values in the second argument. The result lives on the thread's
// value stack. extend grows a in place if it can, so a must be the slice that was most recently allocated on that
// stack.
func (t *Thread) extend(a, more []Value) []Value {
	t.Spend(len(more) / 16)
	all := len(a) + len(more)
	if from := t.top - len(a); from >= 0 && from+all <= len(t.stack.values) {
		copy(t.alloc(len(more)), more)
		return t.stack.values[from:t.top:t.top]
	}
	both := t.alloc(all)
	copy(both[len(a):], more)
	copy(both, a)
	return both
}

// A mark is a snapshot of a thread's stack and call state, which is restored when an error is caught.
type mark struct {
	depth, levels, top       int
	nativeDepth, nativeBytes int
	stack                    *chunk
	native                   *Function
	byNative                 bool
}

func (t *Thread) mark() mark {
	return mark{t.depth, t.levels, t.top, t.nativeDepth, t.nativeBytes, t.stack, t.native, t.byNative}
}

func (t *Thread) reset(m mark) {
	t.depth = m.depth
	t.levels = m.levels
	t.top = m.top
	t.stack = m.stack
	t.native = m.native
	t.byNative = m.byNative
	t.nativeDepth = m.nativeDepth
	t.nativeBytes = m.nativeBytes
}

// enter increases the thread's nesting depth by the given amount, and charges the memory budget for any growth of the
// Go stack. The caller must subtract the same amount from t.levels afterwards.
func (t *Thread) enter(levels int) {
	t.levels += levels
	if t.levels <= t.peak {
		return
	}
	if t.levels > maxLevels {
		t.Fail("stack overflow")
	}
	t.Charge((t.levels - t.peak + 100) * levelSize)
	t.peak = t.levels + 100
}

// enterNative is like [Thread.enter], but for levels that a library function uses. Call leaveNative afterwards.
func (t *Thread) enterNative(levels int) {
	t.nativeDepth += levels
	if t.nativeDepth > maxNativeLevels {
		t.Throw("C stack overflow")
	}
	t.enter(levels)
}

func (t *Thread) leaveNative(levels int) {
	t.nativeDepth -= levels
	t.levels -= levels
}

// call calls fn with args. The results are valid only until the thread runs other code.
func (t *Thread) call(fn *Function, args []Value) []Value {
	if fn.native != nil {
		return t.callNative(fn, args, false)
	}
	stack := t.stack
	top := t.top
	levels := t.levels
	native := t.native
	t.native = nil
	for {
		t.Spend(1)
		p := fn.proto
		t.enter(p.levels)
		f := t.push(fn)
		f.vars = t.alloc(p.slots)
		clear(f.vars)
		for i, v := range p.params {
			var arg Value
			if i < len(args) {
				arg = args[i]
			}
			if v.captured {
				arg = t.newCell(arg)
			}
			f.vars[i] = arg
		}
		f.rest = nil
		if p.vararg && len(args) > len(p.params) {
			f.rest = args[len(p.params):]
		}
		if p.arg != nil {
			f.restTable()
		}
		how := p.body(f)
		t.depth--
		t.stack = stack
		t.top = top
		t.levels = levels
		if how != tailCall {
			t.native = native
			if how != returned {
				return nil
			}
			return f.ret
		}
		fn = f.tail
		args = t.alloc(len(t.tailArgs))
		copy(args, t.tailArgs)
		t.tailArgs = t.tailArgs[:0]
	}
}

// restTable initializes the implicit local variable arg, a table of the variadic arguments that Lua 5.1 keeps for
// compatibility with Lua 5.0.
func (f *frame) restTable() {
	var v Value
	if p := f.fn.proto; !p.usesRest {
		t := f.t.NewTable(f.t.copyValues(f.rest)...)
		f.t.SetField(t, "n", number(float64(len(f.rest))))
		v = t
	}
	if f.fn.proto.arg.captured {
		v = f.t.newCell(v)
	}
	f.vars[f.fn.proto.arg.slot] = v
}

func (t *Thread) push(fn *Function) *frame {
	if t.depth == len(t.frames) {
		if t.depth == maxCalls {
			t.Fail("stack overflow")
		}
		t.frames = append(t.frames, &frame{t: t})
	}
	f := t.frames[t.depth]
	t.depth++
	f.fn, f.line = fn, 0
	return f
}

func (t *Thread) callNative(fn *Function, args []Value, byNative bool) []Value {
	t.Spend(1)
	outerNative := t.native
	outerByNative := t.byNative
	outerBytes := t.nativeBytes
	t.native, t.byNative = fn, byNative
	ret := fn.native(t, args)
	t.Spend(len(ret) / 16)
	t.native = outerNative
	t.byNative = outerByNative
	t.nativeBytes = outerBytes
	return ret
}

// Call calls the Lua value v with args. It lets a library function written in Go call back into Lua. The results are
// valid only until the thread runs other code.
func (t *Thread) Call(v Value, args ...Value) []Value {
	fn, is := v.(*Function)
	if !is {
		fn, args = t.callable(v, args, nil)
	}
	t.enterNative(nativeLevels)
	stack, top := t.stack, t.top
	t.hold(fn)
	kept := t.alloc(len(args)) // copy the arguments, so that the caller's slice is not retained
	copy(kept, args)
	var ret []Value
	if fn.native != nil {
		ret = t.callNative(fn, kept, true)
	} else {
		ret = t.call(fn, kept)
	}
	t.stack, t.top = stack, top
	t.leaveNative(nativeLevels)
	return ret
}

// Call1 is like [Thread.Call], but returns only the first result, or nil if there is none.
func (t *Thread) Call1(v Value, args ...Value) Value {
	if ret := t.Call(v, args...); len(ret) > 0 {
		return ret[0]
	}
	return nil
}

// Protect calls v in protected mode, like Lua's pcall. It returns the results, or the Lua error that v raised.
func (t *Thread) Protect(v Value, args ...Value) (ret []Value, err *Error) {
	m := t.mark()
	defer func() {
		// t.thrown is set only by a catchable Lua error. If it is nil, there is nothing to catch. Any other panic
		// aborts the whole program, so let it propagate.
		if t.thrown == nil {
			return
		}
		_ = recover()
		ret = nil
		err = t.thrown
		t.thrown = nil
		t.reset(m)
	}()
	return t.Call(v, args...), nil
}

// Return copies values to the thread's reusable result buffer and returns the buffer. Library functions use it to
// return results without allocating.
func (t *Thread) Return(values ...Value) []Value {
	t.results = append(t.results[:0], values...)
	return t.results
}

// returnAfter is like [Thread.Return], but its results are one leading value followed by the values in rest. It is safe
// to pass the results of the previous call as rest.
func (t *Thread) returnAfter(first Value, rest []Value) []Value {
	t.results = append(t.results[:0], rest...)
	t.results = append(t.results, nil)
	copy(t.results[1:], t.results)
	t.results[0] = first
	return t.results
}

func (t *Thread) newCell(v Value) *cell {
	t.Charge(cellSize)
	return &cell{v: v}
}

// Nest counts one level of recursion in a library function, and raises a stack overflow error if the recursion is too
// deep. Call [Thread.Unnest] to leave the level. Catching a Lua error also restores the depth.
func (t *Thread) Nest() { t.enterNative(2) }

// Unnest leaves a recursion level that was entered with [Thread.Nest].
func (t *Thread) Unnest() { t.leaveNative(2) }

// String charges the memory budget for the newly allocated string s, and returns s as a Value.
func (t *Thread) String(s string) Value {
	t.Charge(len(s) + 16)
	return s
}

// Substring returns a copy of s, which is part of a longer string, and charges the memory budget for the copy.
func (t *Thread) Substring(s string) Value {
	t.Charge(len(s) + 16)
	return strings.Clone(s)
}

// SetField stores value under key in a table that a library function is building, and charges the memory budget for the
// growth.
func (t *Thread) SetField(to *Table, key, value Value) { t.Charge(to.Set(key, value)) }

// NewTable is like the package-level [NewTable], but charges the memory budget for the table.
func (t *Thread) NewTable(list ...Value) *Table {
	t.Charge(tableSize + itemSize*len(list))
	return NewTable(list...)
}

// An Error is a Lua runtime error, which a program can catch with pcall.
type Error struct {
	Value Value
	Line  int // source line on which the error was raised
}

func (e *Error) Error() string {
	if s, is := ToString(e.Value); is {
		return s
	}
	return fmt.Sprintf("(error object is a %s value)", TypeName(e.Value))
}

// Throw raises a Lua error whose error value is v. It does not return.
func (t *Thread) Throw(v Value) {
	t.Spend(20)
	e := &Error{Value: v}
	if t.depth > 0 {
		e.Line = t.frames[t.depth-1].line
	}
	t.raise(e)
}

// raise panics with e, after recording e so that [Thread.Protect] knows that the panic is a catchable Lua error.
func (t *Thread) raise(e *Error) {
	t.thrown = e
	panic(e)
}

// Fail raises a Lua error with a formatted message, prefixed with the current source position. It does not return.
func (t *Thread) Fail(format string, args ...any) {
	t.Throw(t.String(t.where(1) + fmt.Sprintf(format, args...)))
}

// where returns the "name:line: " prefix for an error message. Level 1 is the Lua function that called the running
// library function, level 2 is its caller, and so on. It returns "" if there is no Lua function at that level.
func (t *Thread) where(level int) string {
	if level == 1 && t.byNative || t.depth < level {
		return ""
	}
	f := t.frames[t.depth-level]
	return fmt.Sprintf("%s:%d: ", f.fn.proto.name, f.line)
}

// A Program is compiled Lua source code. It may be run repeatedly and concurrently.
type Program struct {
	main *Function
	env  *Environment
}

// An Environment holds the global variables that are visible to the programs compiled in it.
type Environment struct {
	globals *Table
	// variables is the number of globals, such as KEYS and ARGV, that get new values in each run. They come first in
	// the globals table.
	variables int
	idle      sync.Pool // reusable threads, each with its own copy of the globals
}

// NewEnvironment returns an environment that contains Lua's standard libraries and the given libraries. variables names
// the globals whose values are passed to each [Program.Run].
func NewEnvironment(libraries map[string]Value, variables ...string) *Environment {
	g := &Table{}
	for _, name := range variables {
		g.Set(name, false)
	}
	g.Set("_G", g)
	addLibraries(g)
	return newEnvironment(g, libraries, len(variables))
}

// NewStrictEnvironment returns an environment that contains only the given libraries. Reading an undefined global or
// library field raises a Lua error.
func NewStrictEnvironment(libraries map[string]Value) *Environment {
	g := &Table{}
	g.Set("_G", g)
	for _, v := range libraries {
		v.(*Table).meta = strictMetatable()
	}
	return newEnvironment(g, libraries, 0)
}

func newEnvironment(g *Table, libraries map[string]Value, variables int) *Environment {
	for name, v := range libraries {
		g.Set(name, v)
	}
	g.meta = strictMetatable()
	g.freeze()
	return &Environment{globals: g, variables: variables}
}

// strictMetatable returns a metatable that raises a Lua error when a missing field is read.
func strictMetatable() *Table {
	t := &Table{}
	t.Set("__index", NewFunction("__index", missingGlobal))
	return t
}

func missingGlobal(t *Thread, args []Value) []Value {
	name, _ := ToString(arg(args, 1))
	t.byNative = false
	t.Fail("Script attempted to access nonexistent global variable '%s'", name)
	return nil
}

// Compile compiles the Lua source code src. name identifies the source in error messages. Any error is a
// [*SyntaxError].
func (e *Environment) Compile(name, src string) (p *Program, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case *SyntaxError:
			err = r
		default:
			err = &SyntaxError{fmt.Sprint("the compiler has failed: ", r)}
		}
	}()
	main := parse(name, src)
	compileFunction(main, e.globals)
	return &Program{&Function{proto: main}, e}, nil
}

// Run runs the program within the limits l, and calls the function done with the program's first result. variables
// holds the values for the globals, such as KEYS, that were named when the environment was created.
//
// The error is an [*Error] if the program raised an error and did not catch it. If the program was aborted, the error
// is [ErrSteps], [ErrMemory], or the error returned by Limits.Interrupt or Limits.Reserve.
func (p *Program) Run(l Limits, host any, done func(t *Thread, result Value), variables ...Value) (err error) {
	t := p.env.thread()
	t.budget = newBudget(l)
	t.memory = newMemoryAccount(l)
	t.Host = host
	t.main, t.variables = t, len(variables)
	for i, v := range variables {
		t.globals.pairs[i].value = v
	}
	defer func() {
		t.close()
		switch thrown := recover().(type) {
		case nil:
			if t.resetForReuse(len(variables)) {
				p.env.idle.Put(t)
			}
		case *Error:
			err = thrown
		case abortError:
			err = thrown.error
		// Any other panic is a bug in the interpreter. Return it as an error, so that it does not crash the process.
		default:
			err = fmt.Errorf("the interpreter has failed: %v", thrown)
		}
	}()
	t.checkLimits()
	var result Value
	if ret := t.call(p.main, nil); len(ret) > 0 {
		result = ret[0]
	}
	// Run done like a library function, so that the memory that it charges counts as reachable.
	t.hold(result)
	t.native = hostFunction
	done(t, result)
	return nil
}

// hostFunction stands for the Go code that receives a program's result.
var hostFunction = NewFunction("?", nil)

// thread returns a clean thread, either from the pool or newly allocated.
func (e *Environment) thread() *Thread {
	if t, is := e.idle.Get().(*Thread); is {
		return t
	}
	// Give the thread its own copy of the global variables. The copy shares the map that indexes their names, because
	// that map never changes.
	g := *e.globals
	g.pairs = slices.Clone(g.pairs)
	g.pairs[e.variables].value = &g // Point the Lua variable _G at the thread's own globals table.
	return newThread(&Run{globals: &g})
}

// maxIdleFrames is the maximum number of call frames that a thread may have allocated and still be pooled for reuse.
const maxIdleFrames = 32

// resetForReuse clears t after its program has finished, and reports whether t may be pooled for reuse. It returns
// false if t has grown too large or has created coroutines. Its argument is the number of per-run globals, such as KEYS
// and ARGV, that must be cleared.
func (t *Thread) resetForReuse(variables int) bool {
	if t.firstChunk.next != nil || len(t.frames) > maxIdleFrames || t.coroutines != nil {
		return false
	}
	for i := range variables {
		t.globals.pairs[i].value = nil
	}
	clear(t.stack.values)
	for _, f := range t.frames {
		*f = frame{t: t}
	}
	*t.Run = Run{globals: t.globals}
	*t = Thread{Run: t.Run, frames: t.frames, firstChunk: t.stack, stack: t.stack}
	return true
}
