package lua

import "strings"

// A library maps the names of a Lua library's functions to their Go implementations.
type library map[string]Native

// NewLibrary returns a Lua table that contains the given Go functions under their names.
func NewLibrary(functions map[string]Native) *Table {
	t := &Table{}
	for name, f := range functions {
		t.Set(name, NewFunction(name, f))
	}
	return t
}

// nextFunction is the Lua standard function "next", which pairs(t) returns as its iterator. A for loop that finds this
// iterator walks the table directly, without calling it.
var nextFunction = NewFunction("next", baseNext)

var iterateList = NewFunction("ipairs", func(t *Thread, args []Value) []Value {
	i := t.NumberArg(args, 1) + 1
	if v := t.TableArg(args, 0).Get(i); v != nil {
		return t.Return(number(i), v)
	}
	return nil
})

// addLibraries adds to the globals table g the parts of Lua's standard library that Redis allows in scripts. Functions
// that read files or clocks, or that inspect other functions, are left out.
func addLibraries(g *Table) {
	g.Set("_VERSION", "Lua 5.1")
	for name, f := range (library{
		"assert": baseAssert, "collectgarbage": baseCollect, "error": baseError, "gcinfo": baseGCInfo,
		"getmetatable": baseGetMetatable, "ipairs": baseIpairs, "load": baseLoad, "loadstring": baseLoadString,
		"pairs": basePairs, "pcall": basePcall, "rawequal": baseRawEqual, "rawget": baseRawGet, "rawset": baseRawSet,
		"select": baseSelect, "setmetatable": baseSetMetatable, "tonumber": baseToNumber, "tostring": baseToString,
		"type": baseType, "unpack": baseUnpack, "xpcall": baseXpcall,
	}) {
		g.Set(name, NewFunction(name, f))
	}
	g.Set("next", nextFunction)
	for name, lib := range libraries {
		g.Set(name, lib)
	}
}

// libraries holds the standard library tables, which all environments share.
var libraries = map[string]*Table{
	"coroutine": NewLibrary(coroutineLibrary),
	"math":      mathLibrary(),
	"string":    stringLibrary(),
	"table":     NewLibrary(tableLibrary),
}

// init makes the shared libraries read-only. This is done once at startup because environments may be created
// concurrently.
func init() {
	for _, lib := range libraries {
		lib.freeze()
	}
}

func stringLibrary() *Table {
	lib := NewLibrary(stringFunctions)
	lib.Set("gfind", lib.Get("gmatch")) // the Lua 5.0 name of gmatch
	stringMeta = &Table{}
	stringMeta.Set("__index", lib)
	stringMeta.freeze()
	return lib
}

func baseAssert(t *Thread, args []Value) []Value {
	if !isTruthy(t.AnyArg(args, 0)) {
		t.Fail("%s", t.OptString(args, 1, "assertion failed!"))
	}
	return t.Return(args...)
}

// baseCollect implements Lua's collectgarbage. The options that tune the collector have no effect.
func baseCollect(t *Thread, args []Value) []Value {
	switch option := t.OptString(args, 0, "collect"); option {
	case "count":
		return t.Return(float64(t.memory.used) / 1024)
	case "collect":
		t.trace(0)
	case "step":
		return t.Return(true)
	case "setpause", "setstepmul":
		return t.Return(number(200))
	case "stop", "restart":
	default:
		t.ArgError(0, "invalid option '"+option+"'")
	}
	return t.Return(number(0))
}

func baseGCInfo(t *Thread, _ []Value) []Value { return t.Return(number(float64(t.memory.used / 1024))) }

func baseError(t *Thread, args []Value) []Value {
	v, level := arg(args, 0), t.OptInt(args, 1, 1)
	if s, is := ToString(v); is && level > 0 {
		v = t.String(t.where(level) + s)
	}
	t.Throw(v)
	return nil
}

func baseGetMetatable(t *Thread, args []Value) []Value {
	m := metatable(t.AnyArg(args, 0))
	if m == nil {
		return t.Return(nil)
	}
	if shown := m.Get("__metatable"); shown != nil {
		return t.Return(shown)
	}
	return t.Return(m)
}

func baseSetMetatable(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	m, is := arg(args, 1).(*Table)
	if !is && (len(args) < 2 || args[1] != nil) {
		t.ArgError(1, "nil or table expected")
	}
	if table.meta != nil && table.meta.Get("__metatable") != nil {
		t.Fail("cannot change a protected metatable")
	}
	if table.readOnly {
		t.failHere("Attempt to modify a readonly table")
	}
	table.meta = m
	return t.Return(table)
}

func baseIpairs(t *Thread, args []Value) []Value {
	return t.Return(iterateList, t.TableArg(args, 0), number(0))
}

func basePairs(t *Thread, args []Value) []Value {
	return t.Return(nextFunction, t.TableArg(args, 0), nil)
}

func baseNext(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	t.spendOnKey(arg(args, 1))
	at, is := table.after(arg(args, 1))
	if !is {
		t.Fail("invalid key to 'next'")
	}
	k, v, _ := t.next(table, at)
	if k == nil {
		return t.Return(nil)
	}
	return t.Return(k, v)
}

func baseLoadString(t *Thread, args []Value) []Value {
	return t.load(t.StringArg(args, 0), t.OptString(args, 1, ""))
}

func baseLoad(t *Thread, args []Value) []Value {
	f, name := t.functionArg(args, 0), t.OptString(args, 1, "=(load)")
	var all strings.Builder
	for {
		piece, is := t.Call1(f).(string)
		if !is || piece == "" {
			return t.load(all.String(), name)
		}
		t.Charge(3 * len(piece))
		all.WriteString(piece)
	}
}

// MaxText is the maximum size in bytes of source code that a program may compile with load or loadstring.
const MaxText = 64 << 10

// binaryMark is the signature at the start of Lua bytecode. This interpreter refuses to load bytecode.
const binaryMark = "\x1bLua"

// load compiles src for Lua's load and loadstring, and returns either the function or nil and an error message. name is
// the chunk name for error messages: "@file", "=name", or the source itself.
func (t *Thread) load(src, name string) []Value {
	if name == "" {
		name = src
	}
	if name[:min(1, len(name))] == "@" || name[:min(1, len(name))] == "=" {
		name = strings.Clone(name[1:min(len(name), 60)])
	} else {
		line, _, more := strings.Cut(name, "\n")
		if len(line) > 45 || more {
			line = line[:min(len(line), 45)] + "..."
		}
		name = `[string "` + line + `"]`
	}
	if strings.HasPrefix(src, binaryMark) {
		return t.Return(nil, name+": binary code can't be loaded")
	}
	if len(src) > MaxText {
		return t.Return(nil, name+": the text is too long")
	}
	size := programSize + codeSize*len(src)
	t.Charge(size)
	t.Spend(20 + len(src))
	p, err := (&Environment{globals: t.globals}).Compile(name, src)
	if err != nil {
		return t.Return(nil, t.String(err.Error()))
	}
	// Compiled code never counts as garbage, because its string constants may refer to src long after it has run.
	t.memory.permanent += size
	return t.Return(p.main)
}

const (
	programSize = 512 // bytes used by a compiled empty program
	codeSize    = 110 // maximum bytes of compiled code per byte of source
)

// basePcall implements Lua's pcall. If the error value is a table with an err field, as raised by redis.call, it
// returns the text of that field instead of the table.
func basePcall(t *Thread, args []Value) []Value {
	ret, err := t.Protect(t.AnyArg(args, 0), args[1:]...)
	if err == nil {
		return t.returnAfter(true, ret)
	}
	if table, is := err.Value.(*Table); is {
		if text := t.index(table, "err", nil); text != nil {
			if s, is := ToString(text); is {
				return t.Return(false, s)
			}
		}
	}
	return t.Return(false, err.Value)
}

func baseXpcall(t *Thread, args []Value) []Value {
	handler := t.AnyArg(args, 1)
	ret, err := t.Protect(args[0])
	if err == nil {
		return t.returnAfter(true, ret)
	}
	ret, err = t.Protect(handler, err.Value)
	if err != nil {
		return t.Return(false, err.Value)
	}
	return t.returnAfter(false, ret)
}

func baseRawEqual(t *Thread, args []Value) []Value {
	a, b := t.AnyArg(args, 0), t.AnyArg(args, 1)
	t.spendOnKey(a)
	return t.Return(a == b)
}

func baseRawGet(t *Thread, args []Value) []Value {
	table, key := t.TableArg(args, 0), t.AnyArg(args, 1)
	t.spendOnKey(key)
	return t.Return(table.Get(key))
}

func baseRawSet(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	key := t.AnyArg(args, 1)
	value := t.AnyArg(args, 2)
	t.rawSet(table, key, value)
	return t.Return(table)
}

func baseSelect(t *Thread, args []Value) []Value {
	if arg(args, 0) == "#" {
		return t.Return(number(float64(len(args) - 1)))
	}
	i := t.IntArg(args, 0)
	if i < 0 {
		i += len(args)
	}
	if i < 1 {
		t.ArgError(0, "index out of range")
	}
	return t.Return(args[min(i, len(args)):]...)
}

func baseToNumber(t *Thread, args []Value) []Value {
	base := t.OptInt(args, 1, 10)
	if base == 10 {
		if f, is := ToNumber(t.AnyArg(args, 0)); is {
			return t.Return(number(f))
		}
		return t.Return(nil)
	}
	s := t.StringArg(args, 0)
	t.Charge(len(s))
	t.Spend(len(s) / 32)
	s = strings.Trim(s, whitespace)
	if base < 2 || base > 36 {
		t.ArgError(1, "base out of range")
	}
	negative := strings.HasPrefix(s, "-")
	s = strings.ToLower(strings.TrimPrefix(s, "-"))
	if base == 16 {
		s = strings.TrimPrefix(s, "0x")
	}
	n := 0.0
	for _, c := range []byte(s) {
		digit := strings.IndexByte("0123456789abcdefghijklmnopqrstuvwxyz"[:base], c)
		if digit < 0 {
			return t.Return(nil)
		}
		n = n*float64(base) + float64(digit)
	}
	if s == "" {
		return t.Return(nil)
	}
	if negative {
		n = -n
	}
	return t.Return(number(n))
}

func baseToString(t *Thread, args []Value) []Value {
	v := t.AnyArg(args, 0)
	if h := metamethod(v, "__tostring"); h != nil {
		return t.Return(t.Call1(h, v))
	}
	return t.Return(t.String(Display(v)))
}

func baseType(t *Thread, args []Value) []Value { return t.Return(TypeName(t.AnyArg(args, 0))) }

// maxUnpack is the maximum number of values that unpack returns. Standard Lua has the same limit.
const maxUnpack = 8000

func baseUnpack(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	from := t.OptInt(args, 1, 1)
	to := t.OptInt(args, 2, len(table.list))
	if from > to {
		return nil
	}
	if to-from >= maxUnpack {
		t.Fail("too many results to unpack")
	}
	t.results = t.results[:0]
	for i := from; i <= to; i++ {
		t.results = append(t.results, table.Get(float64(i)))
	}
	return t.results
}
