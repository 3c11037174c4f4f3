package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A Value is nil, a bool, a float64, a string, a [*Table], a [*Function], a [*Coroutine] or a [Light].
type Value = any

// A Light is a userdata without content, such as cjson.null. It is known by its name.
type Light string

// A Function is one of the program's, or of a library.
type Function struct {
	name string // of a library's function, for errors

	native Native

	proto *proto
	up    []*cell // the variables of enclosing functions that it uses
}

// A Native is a function in Go. Its arguments are lent, and its results are read before the thread runs anything else:
// they may be what [Thread.Return] gives.
type Native func(t *Thread, args []Value) []Value

// NewFunction makes a function of a library. Errors about its arguments have the name.
func NewFunction(name string, f Native) *Function { return &Function{name: name, native: f} }

// A cell is a local variable that outlives its block, as an inner function uses it.
type cell struct{ v Value }

// TypeName is the type of a value, as type() says it.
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

// truth tells whether a condition with this value holds.
func isTruthy(v Value) bool {
	if b, is := v.(bool); is {
		return b
	}
	return v != nil
}

// small has the values of small integers, so that these need not be allocated.
var smallIntegers = func() (all [1024]Value) {
	for i := range all {
		all[i] = float64(i)
	}
	return all
}()

// number makes a value of a number.
func number(f float64) Value {
	if f > 0 && f < float64(len(smallIntegers)) {
		if i := int(f); float64(i) == f {
			return smallIntegers[i]
		}
	}
	return f
}

// FormatNumber writes a number as Lua does, with 14 digits.
func FormatNumber(f float64) string {
	if i := int64(f); float64(i) == f && i > -1e14 && i < 1e14 && (i != 0 || !math.Signbit(f)) {
		return strconv.FormatInt(i, 10)
	}
	return FormatG(f, 14)
}

// FormatG writes a number as %.<digits>g does in C.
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

// parseNumber reads a number, in decimal or hexadecimal, with white space around it.
func parseNumber(s string) (float64, bool) {
	if len(s) > 0 && len(s) < 16 { // most are short integers
		n, plain := 0, true
		for i := 0; i < len(s) && plain; i++ {
			plain = s[i] >= '0' && s[i] <= '9'
			n = n*10 + int(s[i]-'0')
		}
		if plain {
			return float64(n), true
		}
	}
	if len(s) > 1024 || strings.ContainsRune(s, '_') { // reading a number costs no steps
		return 0, false
	}
	s = strings.Trim(s, whitespace)
	digits := strings.TrimLeft(s, "+-")
	if len(digits) > 2 && digits[0] == '0' && digits[1]|0x20 == 'x' && !strings.ContainsAny(digits, "pP") {
		s += "p0" // as Go wants it
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil && !math.IsInf(f, 0) {
		return 0, false
	}
	return f, true
}

// ToNumber gives a number, or that which a string has.
func ToNumber(v Value) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case string:
		return parseNumber(v)
	}
	return 0, false
}

// ToString gives a string, or a number as a string.
func ToString(v Value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return FormatNumber(v), true
	}
	return "", false
}

// Display gives any value as a string, without metatables.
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
