package lua

import (
	"slices"
	"strings"
)

var stringFunctions = library{
	"byte": func(t *Thread, args []Value) []Value {
		s := t.StringArg(args, 0)
		first := t.OptInt(args, 1, 1)
		from, to := substringBounds(len(s), first, t.OptInt(args, 2, absolutePosition(len(s), first)))
		if to-from >= maxUnpack {
			t.Fail("string slice too long")
		}
		t.results = t.results[:0]
		for i := from; i < to; i++ {
			t.results = append(t.results, number(float64(s[i])))
		}
		return t.results
	},
	"char": func(t *Thread, args []Value) []Value {
		s := make([]byte, len(args))
		for i := range args {
			c := t.IntArg(args, i)
			if c < 0 || c > 255 {
				t.ArgError(i, "invalid value")
			}
			s[i] = byte(c)
		}
		return t.Return(t.String(string(s)))
	},
	"dump": func(t *Thread, args []Value) []Value {
		if t.functionArg(args, 0).native != nil {
			t.Fail("unable to dump given function")
		}
		return t.Return(binaryMark)
	},
	"find":   func(t *Thread, args []Value) []Value { return t.find(args, true) },
	"format": stringFormat,
	"gmatch": stringGmatch,
	"gsub":   stringGsub,
	"len": func(t *Thread, args []Value) []Value {
		return t.Return(number(float64(len(t.StringArg(args, 0)))))
	},
	"lower": func(t *Thread, args []Value) []Value {
		return t.mapBytes(args, func(c byte) byte {
			if c >= 'A' && c <= 'Z' {
				c |= 0x20
			}
			return c
		})
	},
	"upper": func(t *Thread, args []Value) []Value {
		return t.mapBytes(args, func(c byte) byte {
			if c >= 'a' && c <= 'z' {
				c &^= 0x20
			}
			return c
		})
	},
	"match": func(t *Thread, args []Value) []Value { return t.find(args, false) },
	"rep": func(t *Thread, args []Value) []Value {
		s, n := t.StringArg(args, 0), t.IntArg(args, 1)
		if n <= 0 || s == "" {
			return t.Return("")
		}
		// Charge the memory budget for the result. Clamp n so that the product cannot overflow; the clamped size still
		// exceeds any budget.
		t.Charge(min(n, maxIntArg/len(s)) * len(s))
		return t.Return(strings.Repeat(s, n))
	},
	"reverse": func(t *Thread, args []Value) []Value {
		s := t.StringArg(args, 0)
		t.Charge(2 * len(s))
		b := []byte(s)
		slices.Reverse(b)
		return t.Return(string(b))
	},
	"sub": func(t *Thread, args []Value) []Value {
		s := t.StringArg(args, 0)
		from, to := substringBounds(len(s), t.IntArg(args, 1), t.OptInt(args, 2, -1))
		if to-from == len(s) {
			return t.Return(s)
		}
		return t.Return(t.Substring(s[from:to]))
	},
}

// absolutePosition converts the Lua string position i, which counts from the end if negative, to a 1-based position
// from the start.
func absolutePosition(length, i int) int {
	if i < 0 {
		return max(length+i+1, 0)
	}
	return i
}

// substringBounds converts the inclusive, 1-based Lua positions first and last to Go slice bounds for a string of the
// given length.
func substringBounds(length, first, last int) (from, to int) {
	from, to = max(absolutePosition(length, first), 1)-1, min(absolutePosition(length, last), length)
	if from >= to {
		return 0, 0
	}
	return from, to
}

func (t *Thread) mapBytes(args []Value, f func(byte) byte) []Value {
	s := t.StringArg(args, 0)
	t.Charge(2*len(s) + 16)
	b := []byte(s)
	for i, c := range b {
		b[i] = f(c)
	}
	return t.Return(string(b))
}

// find implements Lua's string.find if the parameter places is true, and string.match otherwise. Both return the
// pattern's captures, but string.find first returns the position of the match.
func (t *Thread) find(args []Value, places bool) []Value {
	s, pattern := t.StringArg(args, 0), t.StringArg(args, 1)
	at := min(max(absolutePosition(len(s), t.OptInt(args, 2, 1)), 1)-1, len(s))
	t.Spend(len(pattern) / 32)
	isPlainSearch := places && (isTruthy(arg(args, 3)) || !strings.ContainsAny(pattern, "^$*+?.([%-"))
	if isPlainSearch {
		t.Spend((len(s) - at) / longString)
		i := strings.Index(s[at:], pattern)
		if i < 0 {
			return t.Return(nil)
		}
		return t.Return(number(float64(at+i+1)), number(float64(at+i+len(pattern))))
	}
	m := matcher{t: t, src: s, pat: pattern}
	from, end := m.search(at)
	if from < 0 {
		return t.Return(nil)
	}
	t.results = t.results[:0]
	if places {
		t.results = append(t.results, number(float64(from+1)), number(float64(end)))
	}
	t.results = m.values(t.results, from, end, !places)
	return t.results
}

func stringGmatch(t *Thread, args []Value) []Value {
	s := t.StringArg(args, 0)
	pattern := t.StringArg(args, 1)
	at := 0
	return t.Return(t.NewClosure("gmatch", t.NewTable(s, pattern), func(t *Thread, _ []Value) []Value {
		m := matcher{t: t, src: s, pat: pattern}
		for ; at <= len(s); at++ {
			m.level = 0
			if end := m.match(at, 0); end >= 0 {
				from := at
				at = end
				if end == from {
					at++
				}
				t.results = m.values(t.results[:0], from, end, true)
				return t.results
			}
		}
		return t.Return(nil)
	}))
}

func stringGsub(t *Thread, args []Value) []Value {
	s := t.StringArg(args, 0)
	pattern := t.StringArg(args, 1)
	by := arg(args, 2)
	switch v := by.(type) {
	case float64:
		by = FormatNumber(v)
	case string, *Table, *Function:
	default:
		t.ArgError(2, "string/function/table expected")
	}
	limit := t.OptInt(args, 3, len(s)+1)
	anchored := strings.HasPrefix(pattern, "^")
	m := matcher{t: t, src: s, pat: strings.TrimPrefix(pattern, "^")}
	var out strings.Builder
	add := func(piece string) {
		// Charge three times the appended size. When the buffer grows, its discarded older copies also use memory.
		t.Charge(3 * len(piece))
		out.WriteString(piece)
	}
	var at, n, copied int
	for n < limit {
		// Count one interpreter step per iteration, so that even an empty pattern is subject to the step limit.
		t.Spend(1)
		m.level = 0
		end := m.match(at, 0)
		if end >= 0 {
			n++
			add(s[copied:at])
			add(t.replacement(&m, by, at, end))
			copied = end
		}
		at = max(at+1, end)
		if at > len(s) || anchored {
			break
		}
	}
	add(s[copied:])
	return t.Return(out.String(), number(float64(n)))
}

// replacement returns the text that string.gsub substitutes for the match m.src[from:end]. The parameter by is gsub's
// replacement argument: a string, table or function.
func (t *Thread) replacement(m *matcher, by Value, from, end int) string {
	var v Value
	switch by := by.(type) {
	case string:
		return t.expand(m, by, from, end)
	case *Table:
		v = t.index(by, m.value(0, from, end), nil)
	case *Function:
		v = t.Call1(by, m.values(nil, from, end, true)...)
	}
	if !isTruthy(v) {
		return m.src[from:end]
	}
	s, is := ToString(v)
	if !is {
		t.Fail("invalid replacement value (a %s)", TypeName(v))
	}
	return s
}

// expand returns a copy of gsub's replacement string (the parameter by) in which %0 is replaced by the whole match, and
// %1 to %9 by the captures.
func (t *Thread) expand(m *matcher, by string, from, end int) string {
	t.Spend(len(by) / 16)
	if strings.IndexByte(by, '%') < 0 {
		return by
	}
	var out strings.Builder
	for i := 0; i < len(by); i++ {
		c := by[i]
		if c == '%' && i+1 < len(by) {
			i++
			if c = by[i]; isDigit(c) {
				piece := m.src[from:end]
				if c != '0' {
					piece, _ = ToString(m.value(int(c-'1'), from, end))
				}
				t.Charge(3 * len(piece))
				out.WriteString(piece)
				continue
			}
		}
		out.WriteByte(c)
	}
	return out.String()
}
