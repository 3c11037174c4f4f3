package lua

import (
	"fmt"
	"math"
	"strings"
)

// maxMetaChain is the maximum length of a chain of __index or __newindex metatables. Standard Lua has the same limit.
const maxMetaChain = 100

// stringMeta is the metatable of all strings.
var stringMeta *Table

func metatable(v Value) *Table {
	switch v := v.(type) {
	case *Table:
		return v.meta
	case string:
		return stringMeta
	}
	return nil
}

// metamethod returns the named field of v's metatable, such as "__add", or nil if there is none.
func metamethod(v Value, name string) Value {
	if m := metatable(v); m != nil {
		return m.Get(name)
	}
	return nil
}

// failOperand raises a Lua error saying that action cannot be performed on v. n is the expression that produced v, and
// is used to name the variable in the message.
func (t *Thread) failOperand(n node, v Value, action string) Value {
	if name := nameOf(n); name != "" {
		t.failHere("attempt to %s %s (a %s value)", action, name, TypeName(v))
	}
	t.failHere("attempt to %s a %s value", action, TypeName(v))
	return nil
}

// failHere raises a Lua error that is attributed to the running function rather than to its caller. If the running
// function is a library function, the message has no line number.
func (t *Thread) failHere(format string, args ...any) {
	if t.native != nil {
		t.Throw(t.String(fmt.Sprintf(format, args...)))
	}
	t.byNative = false
	t.Fail(format, args...)
}

// nameOf describes the expression n for an error message, such as "local 'x'". It returns "" if n has no name.
func nameOf(n node) string {
	switch n := n.(type) {
	case *local:
		return "local '" + n.v.name + "'"
	case *upvalue:
		return "upvalue '" + n.name + "'"
	case *global:
		return "global '" + n.name + "'"
	case *index:
		if k, is := n.key.(*constant); is {
			if name, is := k.v.(string); is {
				return "field '" + name + "'"
			}
		}
		return "field '?'"
	case *call:
		if n.method != "" {
			return "method '" + n.method + "'"
		}
	}
	return ""
}

// spendOnKey counts the work of hashing or comparing key against the program's step limit, if key is a long string.
func (t *Thread) spendOnKey(key Value) {
	if s, is := key.(string); is && len(s) >= longString {
		t.Spend(len(s) / longString)
	}
}

// index evaluates the Lua expression o[key], following __index metamethods. The parameter at is the expression's syntax
// node, for error messages, and may be nil.
func (t *Thread) index(o, key Value, at *index) Value {
	t.spendOnKey(key)
	for range maxMetaChain {
		table, is := o.(*Table)
		if is {
			if v := table.Get(key); v != nil || table.meta == nil {
				return v
			}
		}
		h := metamethod(o, "__index")
		if h == nil {
			if is {
				return nil
			}
			var object node
			if at != nil {
				object = at.object
			}
			return t.failOperand(object, o, "index")
		}
		if fn, is := h.(*Function); is {
			return t.Call1(fn, o, key)
		}
		o, at = h, nil
	}
	t.failHere("loop in gettable")
	return nil
}

// setIndex performs the Lua assignment o[key] = value, following __newindex metamethods. The parameter at is the syntax
// node of o[key], for error messages, and may be nil.
func (t *Thread) setIndex(o, key, value Value, at *index) {
	for range maxMetaChain {
		table, is := o.(*Table)
		var h Value
		if is {
			if table.meta == nil || table.Get(key) != nil {
				t.rawSet(table, key, value)
				return
			}
			if h = table.meta.Get("__newindex"); h == nil {
				t.rawSet(table, key, value)
				return
			}
		} else if h = metamethod(o, "__newindex"); h == nil {
			var object node
			if at != nil {
				object = at.object
			}
			t.failOperand(object, o, "index")
		}
		if fn, is := h.(*Function); is {
			t.Call(fn, o, key, value)
			return
		}
		o, at = h, nil
	}
	t.failHere("loop in settable")
}

// rawSet performs table[key] = value without metamethods. It raises a Lua error if the table is read-only or the key is
// nil or NaN.
func (t *Thread) rawSet(table *Table, key, value Value) {
	if table.readOnly {
		t.failHere("Attempt to modify a readonly table")
	}
	if key == nil {
		t.failHere("table index is nil")
	}
	if f, is := key.(float64); is && math.IsNaN(f) {
		t.failHere("table index is NaN")
	}
	t.spendOnKey(key)
	if grown := table.Set(key, value); grown > 0 {
		t.Charge(grown)
	}
}

// callable handles a call of the non-function value v. It returns v's __call metamethod and args with v prepended, or
// raises a Lua error if there is no such metamethod.
func (t *Thread) callable(v Value, args []Value, at *call) (*Function, []Value) {
	h, is := metamethod(v, "__call").(*Function)
	if !is {
		var n node
		if at != nil {
			n = at.f
			if at.method != "" {
				n = at
			}
		}
		t.failOperand(n, v, "call")
	}
	return h, append([]Value{v}, args...)
}

// An operator is a binary arithmetic operator: the name of its metamethod, and its implementation for numbers.
type operator struct {
	event string
	do    func(a, b float64) float64
}

var operators = map[string]operator{
	"+": {"__add", func(a, b float64) float64 { return a + b }},
	"-": {"__sub", func(a, b float64) float64 { return a - b }},
	"*": {"__mul", func(a, b float64) float64 { return a * b }},
	"/": {"__div", func(a, b float64) float64 { return a / b }},
	"%": {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }},
	"^": {"__pow", pow},
}

var byEvent = func() map[string]func(a, b float64) float64 {
	all := map[string]func(a, b float64) float64{"__unm": func(a, _ float64) float64 { return -a }}
	for _, op := range operators {
		all[op.event] = op.do
	}
	return all
}()

// arithmetic applies an arithmetic operator to a and b when they are not both numbers. It converts numeric strings to
// numbers, or else calls the operator's metamethod, such as "__add", given by name. left and right are the operands'
// source expressions, for error messages.
func (t *Thread) arithmetic(name string, a, b Value, left, right node) Value {
	x, isX := ToNumber(a)
	y, isY := ToNumber(b)
	if isX && isY {
		return number(byEvent[name](x, y))
	}
	h := metamethod(a, name)
	if h == nil {
		h = metamethod(b, name)
	}
	if h != nil {
		return t.Call1(h, a, b)
	}
	if isX {
		a, left = b, right
	}
	return t.failOperand(left, a, "perform arithmetic on")
}

// concat implements Lua's .. operator for a sequence of operands.
func (t *Thread) concat(f *frame, values []Value, n *concat) Value {
	size := 0
	for _, v := range values {
		switch v := v.(type) {
		case string:
			size += len(v)
		case float64:
			size += 24
		default:
			return t.concatSlowly(f, values, n)
		}
	}
	t.Charge(size + 16)
	var all strings.Builder
	all.Grow(size)
	for _, v := range values {
		s, _ := ToString(v)
		all.WriteString(s)
	}
	if all.Len() < size/2 { // The numbers were much shorter than estimated. Do not retain the unused capacity.
		return strings.Clone(all.String())
	}
	return all.String()
}

// concatSlowly concatenates values pairwise from right to left, calling __concat metamethods. It is used when an
// operand is neither a string nor a number.
func (t *Thread) concatSlowly(f *frame, values []Value, n *concat) Value {
	right := values[len(values)-1]
	for i := len(values) - 2; i >= 0; i-- {
		left := values[i]
		f.line = n.lines[i]
		a, isA := ToString(left)
		b, isB := ToString(right)
		if isA && isB {
			t.Charge(len(a) + len(b) + 16)
			right = a + b
			continue
		}
		h := metamethod(left, "__concat")
		if h == nil {
			h = metamethod(right, "__concat")
		}
		if h != nil {
			right = t.Call1(h, left, right)
			continue
		}
		if isA {
			return t.failOperand(n.parts[i+1], right, "concatenate")
		}
		return t.failOperand(n.parts[i], left, "concatenate")
	}
	return right
}

func (f *frame) equal(a, b Value, line int) bool {
	if a == b {
		if s, is := a.(string); is && len(s) >= longString {
			f.t.Spend(len(s) / longString)
		}
		return true
	}
	switch x := a.(type) {
	case string:
		if y, is := b.(string); is && len(x) >= longString && len(x) == len(y) {
			f.t.Spend(len(x) / longString)
		}
	case *Table:
		if y, is := b.(*Table); is && x.meta != nil && y.meta != nil {
			if h := x.meta.Get("__eq"); h != nil && h == y.meta.Get("__eq") {
				f.line = line
				return isTruthy(f.t.Call1(h, a, b))
			}
		}
	}
	return false
}

func (f *frame) less(a, b Value, line int) bool {
	if x, is := a.(float64); is {
		if y, is := b.(float64); is {
			return x < y
		}
	}
	f.line = line
	return f.t.less(a, b)
}

func (t *Thread) less(a, b Value) bool {
	switch x := a.(type) {
	case float64:
		if y, is := b.(float64); is {
			return x < y
		}
	case string:
		if y, is := b.(string); is {
			t.spendOnKey(x)
			return x < y
		}
	case *Table:
		if h := metamethod(a, "__lt"); h != nil && h == metamethod(b, "__lt") {
			return isTruthy(t.Call1(h, a, b))
		}
	}
	t.incomparable(a, b)
	return false
}

func (f *frame) lessOrEqual(a, b Value, line int) bool {
	switch x := a.(type) {
	case float64:
		if y, is := b.(float64); is {
			return x <= y
		}
	case string:
		if y, is := b.(string); is {
			f.t.spendOnKey(x)
			return x <= y
		}
	case *Table:
		f.line = line
		if h := metamethod(a, "__le"); h != nil && h == metamethod(b, "__le") {
			return isTruthy(f.t.Call1(h, a, b))
		}
		if h := metamethod(a, "__lt"); h != nil && h == metamethod(b, "__lt") {
			return !isTruthy(f.t.Call1(h, b, a))
		}
	}
	f.line = line
	f.t.incomparable(a, b)
	return false
}

func (t *Thread) incomparable(a, b Value) {
	if x, y := TypeName(a), TypeName(b); x != y {
		t.failHere("attempt to compare %s with %s", x, y)
	} else {
		t.failHere("attempt to compare two %s values", x)
	}
}
