package lua

import (
	"fmt"
	"slices"
	"sync"
)

const (
	// maxLevels bounds how deeply the calls of a thread and the expressions in them are nested.
	maxLevels = 50_000
	// levelSize is about what a level takes of a goroutine's stack.
	levelSize = 256
	// nativeLevels is what a library's function counts that calls others: 200 may wait for each other, as in Lua.
	nativeLevels = 250
)

// A Thread carries out a program, or a coroutine of it.
type Thread struct {
	*Run
	co *Coroutine // nil: the main thread

	frames []*frame // those in use, and behind them those that were
	depth  int      // how many are in use
	levels int
	peak   int // of levels: so much stack has been paid for

	stack *chunk
	top   int // of the chunk

	results  []Value   // of the last call
	tailArgs []Value   // arguments of a tail call
	native   *Function // of a library, that is running; nil: a function of the program is
	byNative bool      // and was called by another one
	thrown   *Error    // that nobody has caught yet
}

// A Run is what all threads of a run share.
type Run struct {
	budget
	globals *Table
	random  random

	// Host is what the caller's own functions need.
	Host any

	coroutines []*Coroutine
}

// A frame is a call of a function.
type frame struct {
	t    *Thread
	fn   *Function
	vars []Value // the slots of local variables
	rest []Value // ...
	ret  []Value // what it returns
	tail *Function

	line   int  // where it is, as far as errors are concerned
	method bool // whether it calls a method there
}

// A chunk is a part of a thread's stack of values. Calls on it that do not fit have the next one.
type chunk struct {
	values []Value
	next   *chunk
}

const firstChunk = 64

func newThread(r *Run) *Thread {
	return &Thread{Run: r, stack: &chunk{values: make([]Value, firstChunk)}}
}

// alloc gives room for values, until the caller resets stack and top. It has what was there before.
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

// extend puts more values behind those that were allocated last.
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

// A mark is a state to which a thread returns after an error.
type mark struct {
	depth, levels, top int
	stack              *chunk
	native             *Function
	byNative           bool
}

func (t *Thread) mark() mark {
	return mark{t.depth, t.levels, t.top, t.stack, t.native, t.byNative}
}

func (t *Thread) reset(m mark) {
	t.depth, t.levels, t.top, t.stack, t.native, t.byNative = m.depth, m.levels, m.top, m.stack, m.native, m.byNative
}

// enter counts levels of nesting. The caller takes them off again.
func (t *Thread) enter(levels int) {
	if t.levels += levels; t.levels <= t.peak {
		return
	}
	if t.levels > maxLevels {
		t.Fail("stack overflow")
	}
	t.Charge((t.levels - t.peak + 100) * levelSize)
	t.peak = t.levels + 100
}

// call calls a function. The results are good until the thread runs anything else.
func (t *Thread) call(fn *Function, args []Value) []Value {
	if fn.native != nil {
		return t.callNative(fn, args, false)
	}
	stack, top, levels, native := t.stack, t.top, t.levels, t.native
	t.native = nil
	for {
		t.Spend(1)
		p := fn.proto
		t.enter(p.levels)
		f := t.push(fn)
		f.vars = t.alloc(p.slots)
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
		t.stack, t.top, t.levels = stack, top, levels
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
	}
}

// restTable sets arg, as functions with ... had it before Lua 5.1.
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
		t.frames = append(t.frames, &frame{t: t})
	}
	f := t.frames[t.depth]
	t.depth++
	f.fn, f.line = fn, 0
	return f
}

func (t *Thread) callNative(fn *Function, args []Value, byNative bool) []Value {
	t.Spend(1)
	before, was := t.native, t.byNative
	t.native, t.byNative = fn, byNative
	ret := fn.native(t, args)
	t.Spend(len(ret) / 16)
	t.native, t.byNative = before, was
	return ret
}

// Call calls a value from a library's function. The results are good until the thread runs anything else.
func (t *Thread) Call(v Value, args ...Value) []Value {
	fn, is := v.(*Function)
	if !is {
		fn, args = t.callable(v, args, nil)
	}
	t.enter(nativeLevels)
	stack, top := t.stack, t.top
	kept := t.alloc(len(args)) // so that the caller's slice stays where it is
	copy(kept, args)
	var ret []Value
	if fn.native != nil {
		ret = t.callNative(fn, kept, true)
	} else {
		ret = t.call(fn, kept)
	}
	t.stack, t.top = stack, top
	t.levels -= nativeLevels
	return ret
}

// Call1 calls a value from a library's function, and gives its first result.
func (t *Thread) Call1(v Value, args ...Value) Value {
	if ret := t.Call(v, args...); len(ret) > 0 {
		return ret[0]
	}
	return nil
}

// Protect calls a value, and gives the error that ended it, if any did.
func (t *Thread) Protect(v Value, args ...Value) (ret []Value, err *Error) {
	m := t.mark()
	defer func() {
		if t.thrown == nil { // there was no error, or the run must end
			return
		}
		_ = recover()
		ret, err, t.thrown = nil, t.thrown, nil
		t.reset(m)
	}()
	return t.Call(v, args...), nil
}

// Return gives the results of a library's function.
func (t *Thread) Return(values ...Value) []Value {
	t.results = append(t.results[:0], values...)
	return t.results
}

// returnAfter gives a result and, behind it, those of a call.
func (t *Thread) returnAfter(first Value, rest []Value) []Value {
	t.results = append(t.results[:0], rest...)
	t.results = append(t.results, nil)
	copy(t.results[1:], t.results)
	t.results[0] = first
	return t.results
}

func (t *Thread) newCell(v Value) *cell {
	t.Charge(48)
	return &cell{v}
}

// Nest counts a level of nesting in a library's function that calls itself. [Thread.Unnest] ends the level; an error
// does so as well.
func (t *Thread) Nest() { t.enter(2) }

// Unnest ends a level of [Thread.Nest].
func (t *Thread) Unnest() { t.levels -= 2 }

// String makes a value of a new string, and pays for it.
func (t *Thread) String(s string) Value {
	t.Charge(len(s) + 16)
	return s
}

// SetField changes a field of a table that a library's function makes.
func (t *Thread) SetField(to *Table, key, value Value) { t.Charge(to.Set(key, value)) }

// NewTable makes a table of the values for 1, 2, 3 and so on, which it keeps.
func (t *Thread) NewTable(list ...Value) *Table {
	t.Charge(tableSize + itemSize*len(list))
	return NewTable(list...)
}

// An Error is one that a program can catch.
type Error struct {
	Value Value
	Line  int // of the program, where it was raised
}

func (e *Error) Error() string {
	if s, is := ToString(e.Value); is {
		return s
	}
	return fmt.Sprintf("(error object is a %s value)", TypeName(e.Value))
}

// Throw raises a value as an error.
func (t *Thread) Throw(v Value) {
	t.Spend(20)
	e := &Error{Value: v}
	if t.depth > 0 {
		e.Line = t.frames[t.depth-1].line
	}
	t.raise(e)
}

// raise lets [Thread.Protect] know that it may catch what is thrown.
func (t *Thread) raise(e *Error) {
	t.thrown = e
	panic(e)
}

// Fail raises an error with a text, which begins with the line.
func (t *Thread) Fail(format string, args ...any) {
	t.Throw(t.String(t.where(1) + fmt.Sprintf(format, args...)))
}

// where tells the line of the calling function, as errors begin with it: 1 is the one that called the library's
// function which is running, 2 that one's caller.
func (t *Thread) where(level int) string {
	if level == 1 && t.byNative || t.depth < level {
		return ""
	}
	f := t.frames[t.depth-level]
	return fmt.Sprintf("%s:%d: ", f.fn.proto.name, f.line)
}

// A Program is a text that has been compiled.
type Program struct {
	main *Function
	env  *Environment
}

// An Environment has the globals that programs see.
type Environment struct {
	globals   *Table
	variables int       // the first ones have values of their own in each run
	idle      sync.Pool // of threads, whose globals are copies
}

// NewEnvironment makes an environment with Lua's libraries, those of the caller, and variables that each run sets.
func NewEnvironment(libraries map[string]Value, variables ...string) *Environment {
	g := &Table{}
	for _, name := range variables {
		g.Set(name, false)
	}
	g.Set("_G", g)
	addLibraries(g)
	return newEnvironment(g, libraries, len(variables))
}

// NewStrictEnvironment makes an environment with nothing but the caller's libraries. It is an error to read what these
// do not have.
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

// missing is the metatable of tables whose missing fields are errors.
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

// Compile compiles a text. The error is a [*SyntaxError].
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

// Run runs the program, with values for the environment's variables, and hands its result to done. The error is an
// [*Error] that the program didn't catch, or why the run had to end: [ErrSteps], [ErrMemory], or what
// Limits.Over says.
func (p *Program) Run(l Limits, host any, done func(t *Thread, result Value), variables ...Value) (err error) {
	t := p.env.thread()
	t.budget, t.Host = newBudget(l), host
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
		default: // a fault of this package, which must not end the process
			err = fmt.Errorf("the interpreter has failed: %v", thrown)
		}
	}()
	t.checkLimits()
	var result Value
	if ret := t.call(p.main, nil); len(ret) > 0 {
		result = ret[0]
	}
	done(t, result)
	return nil
}

// thread gives a thread that nothing has run on, or all of which is forgotten.
func (e *Environment) thread() *Thread {
	if t, is := e.idle.Get().(*Thread); is {
		return t
	}
	g := *e.globals // the index is the same
	g.pairs = slices.Clone(g.pairs)
	g.pairs[e.variables].value = &g // _G
	return newThread(&Run{globals: &g})
}

// maxIdleFrames bounds what a thread keeps for another run.
const maxIdleFrames = 32

// tidy forgets a run. The result is false if the thread has become too large to be kept.
func (t *Thread) resetForReuse(variables int) bool {
	if t.stack.next != nil || len(t.stack.values) > firstChunk || len(t.frames) > maxIdleFrames || t.coroutines != nil {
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
	*t = Thread{Run: t.Run, frames: t.frames, stack: t.stack}
	return true
}
