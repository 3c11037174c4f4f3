package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A Value is nil, a bool, a float64, a string, a [*Table], a [*Function], a [*Coroutine] or a [Light].
type Value = any

// A Light is a Lua light userdata, such as cjson.null. It has no content and is identified by its name.
type Light string

// A Function is a Lua closure or a library function written in Go.
type Function struct {
	name string // name of a library function, used in error messages

	native Native

	proto *proto
	up    []*cell // upvalues: captured variables of enclosing functions

	traced uint32 // number of the latest memory trace that has visited the function
}

// A Native is a Lua function implemented in Go. It must not retain or return args. Its results are read before the
// thread runs other code, so it may return the reusable buffer from [Thread.Return].
type Native func(t *Thread, args []Value) []Value

// NewFunction wraps the Go function f as a Lua function. name appears in error messages about its arguments.
func NewFunction(name string, f Native) *Function { return &Function{name: name, native: f} }

// NewClosure is like [NewFunction], but for a function that is created while a program runs. It charges the memory
// budget. captured is the Lua value that f refers to, which counts as reachable as long as the function does.
func (t *Thread) NewClosure(name string, captured Value, f Native) *Function {
	t.Charge(functionSize + cellSize)
	return &Function{name: name, native: f, up: []*cell{{v: captured}}}
}

// A cell holds a local variable that a closure has captured, so that the variable can outlive its block.
type cell struct {
	v      Value
	traced uint32 // number of the latest memory trace that has visited the cell
}

// TypeName returns the name of v's type, as Lua's type function does.
func TypeName(v Value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *Table:
		return "table"
	case *Function:
		return "function"
	case *Coroutine:
		return "thread"
	}
	return "userdata"
}

// isTruthy reports whether v counts as true in a condition, that is, whether v is neither nil nor false.
func isTruthy(v Value) bool {
	if b, is := v.(bool); is {
		return b
	}
	return v != nil
}

// smallIntegers holds preallocated Values for the integers below 1024, which avoids an allocation when they are
// converted to an interface.
var smallIntegers = func() (all [1024]Value) {
	for i := range all {
		all[i] = float64(i)
	}
	return all
}()

// number returns f as a Value, without allocating if f is a small positive integer.
func number(f float64) Value {
	if f > 0 && f < float64(len(smallIntegers)) {
		if i := int(f); float64(i) == f {
			return smallIntegers[i]
		}
	}
	return f
}

// FormatNumber formats f as Lua does, with up to 14 significant digits.
func FormatNumber(f float64) string {
	i := int64(f)
	isShortInteger := float64(i) == f && i > -1e14 && i < 1e14
	isNegativeZero := f == 0 && math.Signbit(f)
	if isShortInteger && !isNegativeZero {
		return strconv.FormatInt(i, 10)
	}
	return FormatG(f, 14)
}

// FormatG formats f as C's printf does for %.<digits>g.
func FormatG(f float64, digits int) string {
	switch {
	case math.IsNaN(f):
		if math.Signbit(f) {
			return "-nan"
		}
		return "nan"
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return strconv.FormatFloat(f, 'g', digits, 64)
}

const whitespace = " \t\n\v\f\r"

// parseNumber parses a decimal or hexadecimal number, ignoring surrounding white space, and reports whether s is valid.
func parseNumber(s string) (float64, bool) {
	if len(s) > 0 && len(s) < 16 { // fast path for short decimal integers
		n, plain := int64(0), true
		for i := 0; i < len(s) && plain; i++ {
			plain = s[i] >= '0' && s[i] <= '9'
			n = n*10 + int64(s[i]-'0')
		}
		if plain {
			return float64(n), true
		}
	}
	// Reject very long strings, because parsing time does not count against the step limit. Also reject underscores,
	// which Lua does not allow in numbers.
	if len(s) > 1024 || strings.ContainsRune(s, '_') {
		return 0, false
	}
	s = strings.Trim(s, whitespace)
	digits := strings.TrimLeft(s, "+-")
	isHexadecimal := len(digits) > 2 && digits[0] == '0' && digits[1]|0x20 == 'x'
	if isHexadecimal && !strings.ContainsAny(digits, "pP") {
		s += "p0" // ParseFloat requires an exponent in hexadecimal numbers
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil && !math.IsInf(f, 0) {
		return 0, false
	}
	return f, true
}

// ToNumber converts a number or a numeric string to a float64, and reports whether the conversion succeeded.
func ToNumber(v Value) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case string:
		return parseNumber(v)
	}
	return 0, false
}

// ToString converts a string or a number to a string, and reports whether v has one of these two types.
func ToString(v Value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return FormatNumber(v), true
	}
	return "", false
}

// Display formats any value as Lua's tostring does, but ignores the __tostring metamethod.
func Display(v Value) string {
	switch v := v.(type) {
	case nil:
		return "nil"
	case bool:
		return strconv.FormatBool(v)
	case float64:
		return FormatNumber(v)
	case string:
		return v
	case Light:
		return "userdata: " + string(v)
	}
	return fmt.Sprintf("%s: %p", TypeName(v), v)
}
