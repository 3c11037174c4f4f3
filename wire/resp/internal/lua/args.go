package lua

import "math"

// This file contains the helpers that library functions use to check and convert their arguments. Argument indexes
// start at 0 in Go code and at 1 in error messages.

// ArgError raises a Lua "bad argument" error for argument i of the running library function. The parameter what
// describes the problem.
func (t *Thread) ArgError(i int, what string) {
	if !t.byNative && t.depth > 0 && t.frames[t.depth-1].method {
		i--
		if i < 0 {
			t.Fail("calling '%s' on bad self (%s)", t.native.name, what)
		}
	}
	t.Fail("bad argument #%d to '%s' (%s)", i+1, t.native.name, what)
}

func (t *Thread) wrongType(args []Value, i int, want string) {
	got := "no value"
	if i < len(args) {
		got = TypeName(args[i])
	}
	t.ArgError(i, want+" expected, got "+got)
}

// StringArg returns args[i] as a string. It raises a Lua error unless the argument is a string or a number.
func (t *Thread) StringArg(args []Value, i int) string {
	if i < len(args) {
		if s, is := args[i].(string); is {
			return s
		}
		if s, is := ToString(args[i]); is {
			return s
		}
	}
	t.wrongType(args, i, "string")
	return ""
}

// NumberArg returns args[i] as a number. It raises a Lua error unless the argument is a number or a numeric string.
func (t *Thread) NumberArg(args []Value, i int) float64 {
	if i < len(args) {
		if f, is := ToNumber(args[i]); is {
			return f
		}
	}
	t.wrongType(args, i, "number")
	return 0
}

// IntArg returns the numeric argument args[i] truncated to an integer and clamped to ±maxIntArg.
func (t *Thread) IntArg(args []Value, i int) int {
	return int(max(-maxIntArg, min(t.int64Arg(args, i), maxIntArg)))
}

const (
	maxExact = 1 << 53 // a float64 represents every integer up to this value exactly
	// maxIntArg is the largest magnitude that IntArg returns. It exceeds any string or table length, yet the sum of
	// three such values does not overflow an int.
	maxIntArg = min(maxExact, math.MaxInt/4)
)

// int64Arg is like [Thread.IntArg], but clamps to ±2^53 on both 32-bit and 64-bit systems. Use it for arguments that
// are not lengths.
func (t *Thread) int64Arg(args []Value, i int) int64 {
	f := t.NumberArg(args, i)
	if f != f {
		return -maxExact
	}
	return int64(max(-maxExact, min(f, maxExact)))
}

// OptInt is like [Thread.IntArg], but returns defaultValue if the argument is missing or nil.
func (t *Thread) OptInt(args []Value, i, defaultValue int) int {
	if arg(args, i) == nil {
		return defaultValue
	}
	return t.IntArg(args, i)
}

// OptString is like [Thread.StringArg], but returns defaultValue if the argument is missing or nil.
func (t *Thread) OptString(args []Value, i int, defaultValue string) string {
	if arg(args, i) == nil {
		return defaultValue
	}
	return t.StringArg(args, i)
}

// TableArg returns args[i] as a table. It raises a Lua error if the argument is not a table.
func (t *Thread) TableArg(args []Value, i int) *Table {
	table, is := arg(args, i).(*Table)
	if !is {
		t.wrongType(args, i, "table")
	}
	return table
}

func (t *Thread) functionArg(args []Value, i int) *Function {
	f, is := arg(args, i).(*Function)
	if !is {
		t.wrongType(args, i, "function")
	}
	return f
}

// AnyArg returns args[i], which may have any type. It raises a Lua error if the argument is missing.
func (t *Thread) AnyArg(args []Value, i int) Value {
	if i >= len(args) {
		t.ArgError(i, "value expected")
	}
	return args[i]
}
