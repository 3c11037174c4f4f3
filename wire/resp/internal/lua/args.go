package lua

import "math"

// What library functions ask about their arguments. Arguments are counted from 0, and from 1 in errors.

// ArgError says what is wrong with an argument.
func (t *Thread) ArgError(i int, what string) {
	if !t.byNative && t.depth > 0 && t.frames[t.depth-1].method {
		if i--; i < 0 {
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

// StringArg gives an argument that is a string or number.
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

// NumberArg gives an argument that is a number, or a string that has one.
func (t *Thread) NumberArg(args []Value, i int) float64 {
	if i < len(args) {
		if f, is := ToNumber(args[i]); is {
			return f
		}
	}
	t.wrongType(args, i, "number")
	return 0
}

// IntArg gives an argument that is a number, without its fraction. What is too large comes out as some limit.
func (t *Thread) IntArg(args []Value, i int) int {
	return int(max(-maxIntArg, min(t.int64Arg(args, i), maxIntArg)))
}

const (
	maxExact = 1 << 53 // a float64 holds every integer up to this
	// maxIntArg is beyond all lengths, and the sum of three such values does not overflow an int.
	maxIntArg = min(maxExact, math.MaxInt/4)
)

// int64Arg is [Thread.IntArg] for an argument that is not a length. Its range is the same on 32-bit systems.
func (t *Thread) int64Arg(args []Value, i int) int64 {
	f := t.NumberArg(args, i)
	if f != f {
		return -maxExact
	}
	return int64(max(-maxExact, min(f, maxExact)))
}

// OptInt is [Thread.IntArg] for an argument that may be missing.
func (t *Thread) OptInt(args []Value, i, defaultValue int) int {
	if arg(args, i) == nil {
		return defaultValue
	}
	return t.IntArg(args, i)
}

// OptString is [Thread.StringArg] for an argument that may be missing.
func (t *Thread) OptString(args []Value, i int, defaultValue string) string {
	if arg(args, i) == nil {
		return defaultValue
	}
	return t.StringArg(args, i)
}

// TableArg gives an argument that is a table.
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

// AnyArg gives an argument that must be there.
func (t *Thread) AnyArg(args []Value, i int) Value {
	if i >= len(args) {
		t.ArgError(i, "value expected")
	}
	return args[i]
}
