package lua

import (
	"fmt"
	"math"
	"strings"
)

// stringFormat implements Lua's string.format, which follows C's printf.
func stringFormat(t *Thread, args []Value) []Value {
	format := t.StringArg(args, 0)
	// Charge three times the format's size. When the output buffer grows, its discarded older copies also use memory.
	t.Charge(3*len(format) + 16)
	var out strings.Builder
	next := 0
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			out.WriteByte(format[i])
			continue
		}
		i++
		if i < len(format) && format[i] == '%' {
			out.WriteByte('%')
			continue
		}
		spec := t.scanSpec(format[i:])
		i += len(spec)
		if i >= len(format) {
			t.Fail("invalid option '%%%s' to 'format'", spec)
		}
		next++
		piece := t.formatOne(spec, format[i], args, next)
		t.Charge(3 * len(piece))
		out.WriteString(piece)
	}
	return t.Return(out.String())
}

// scanSpec returns the prefix of s that holds the flags, width and precision of a printf specification.
func (t *Thread) scanSpec(s string) string {
	flags := len(s) - len(strings.TrimLeft(s, "-+ #0"))
	if flags > 5 {
		t.Fail("invalid format (repeated flags)")
	}
	i := flags
	digits := func() {
		for n := 0; i < len(s) && isDigit(s[i]); n++ {
			if n == 2 {
				t.Fail("invalid format (width or precision too long)")
			}
			i++
		}
	}
	digits()
	if i < len(s) && s[i] == '.' {
		i++
		digits()
	}
	return s[:i]
}

func (t *Thread) formatOne(spec string, verb byte, args []Value, i int) string {
	if i >= len(args) {
		t.ArgError(i, "no value")
	}
	switch verb {
	case 'd', 'i':
		return fmt.Sprintf("%"+spec+"d", int64(t.NumberArg(args, i)))
	case 'u':
		return fmt.Sprintf("%"+spec+"d", uint64(int64(t.NumberArg(args, i))))
	case 'o', 'x', 'X':
		return fmt.Sprintf("%"+spec+string(verb), unsigned(t.NumberArg(args, i)))
	case 'c':
		return pad(string([]byte{byte(t.IntArg(args, i))}), spec)
	case 'e', 'E', 'f', 'g', 'G':
		f := t.NumberArg(args, i)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			s := FormatG(f, 6)
			if verb < 'a' {
				s = strings.ToUpper(s)
			}
			return pad(s, spec)
		}
		if !strings.Contains(spec, ".") {
			spec += ".6"
		}
		return fmt.Sprintf("%"+spec+string(verb), f)
	case 'q':
		s := t.StringArg(args, i)
		t.Charge(3 * len(s))
		return quote(s)
	case 's':
		s := t.StringArg(args, i)
		if _, precision, is := strings.Cut(spec, "."); is {
			n, _ := parseNumber("0" + precision)
			s = s[:min(len(s), int(n))]
		}
		return pad(s, spec)
	}
	t.Fail("invalid option '%%%s%c' to 'format'", spec, verb)
	return ""
}

// unsigned converts f to an unsigned integer as C does for the %x verb: negative numbers wrap around.
func unsigned(f float64) uint64 {
	if f < 0 {
		return uint64(int64(f))
	}
	return uint64(f)
}

// pad pads s with spaces to the width given in the printf specification spec.
func pad(s, spec string) string {
	left := strings.Contains(spec, "-")
	spec, _, _ = strings.Cut(strings.TrimLeft(spec, "-+ #0"), ".")
	width, _ := parseNumber("0" + spec)
	missing := strings.Repeat(" ", max(0, int(width)-len(s)))
	if left {
		return s + missing
	}
	return missing + s
}

// quote returns s as a double-quoted Lua string literal, for the %q verb.
func quote(s string) string {
	var out strings.Builder
	out.WriteByte('"')
	for _, c := range []byte(s) {
		switch c {
		case '"', '\\', '\n':
			out.WriteByte('\\')
			out.WriteByte(c)
		case '\r':
			out.WriteString(`\r`)
		case 0:
			out.WriteString(`\000`)
		default:
			out.WriteByte(c)
		}
	}
	out.WriteByte('"')
	return out.String()
}
