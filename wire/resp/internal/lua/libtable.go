package lua

import (
	"sort"
	"strings"
)

var tableLibrary = library{
	"concat": tableConcat,
	"foreach": func(t *Thread, args []Value) []Value {
		table, f := t.TableArg(args, 0), t.functionArg(args, 1)
		var at cursor
		for {
			var k, v Value
			k, v, at = t.next(table, at)
			if k == nil {
				return nil
			}
			if ret := t.Call1(f, k, v); ret != nil {
				return t.Return(ret)
			}
		}
	},
	"foreachi": func(t *Thread, args []Value) []Value {
		table, f := t.TableArg(args, 0), t.functionArg(args, 1)
		for i := 1; i <= table.Len(); i++ {
			if ret := t.Call1(f, number(float64(i)), table.list[i-1]); ret != nil {
				return t.Return(ret)
			}
		}
		return nil
	},
	"getn": func(t *Thread, args []Value) []Value {
		return t.Return(number(float64(t.TableArg(args, 0).Len())))
	},
	"insert": tableInsert,
	"maxn": func(t *Thread, args []Value) []Value {
		table := t.TableArg(args, 0)
		largest := float64(table.Len())
		t.Spend(len(table.pairs) / 16)
		for _, p := range table.pairs {
			if f, is := p.key.(float64); is && p.value != nil {
				largest = max(largest, f)
			}
		}
		return t.Return(number(largest))
	},
	"remove": tableRemove,
	"setn": func(t *Thread, args []Value) []Value {
		t.Fail("'setn' is obsolete")
		return nil
	},
	"sort": tableSort,
}

func tableConcat(t *Thread, args []Value) []Value {
	table, separator := t.TableArg(args, 0), t.OptString(args, 1, "")
	from, to := t.OptInt(args, 2, 1), t.OptInt(args, 3, table.Len())
	var out strings.Builder
	for i := from; i <= to; i++ {
		t.Spend(1)
		s, is := ToString(table.Get(float64(i)))
		if !is {
			t.Fail("invalid value (%s) at index %d in table for 'concat'", TypeName(table.Get(float64(i))), i)
		}
		// Charge three times the appended size. When the buffer grows, its discarded older copies also use memory.
		t.Charge(3 * (len(s) + len(separator)))
		out.WriteString(s)
		if i < to {
			out.WriteString(separator)
		}
	}
	return t.Return(out.String())
}

func tableInsert(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	end := table.Len() + 1
	at, v := end, arg(args, 1)
	switch len(args) {
	case 2:
	case 3:
		at, v = t.IntArg(args, 1), args[2]
	default:
		t.Fail("wrong number of arguments to 'insert'")
	}
	if table.readOnly || at < 1 || at >= end {
		t.rawSet(table, number(float64(at)), v)
		return nil
	}
	t.Spend((end - at) / 16)
	// Append a placeholder element, so that the later elements can be shifted up by one.
	t.rawSet(table, number(float64(end)), false)
	copy(table.list[at:end], table.list[at-1:])
	table.list[at-1] = v
	return nil
}

func tableRemove(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	end := table.Len()
	at := t.OptInt(args, 1, end)
	if at < 1 || at > end {
		return nil
	}
	v := table.list[at-1]
	t.Spend((end - at) / 16)
	if !table.readOnly {
		copy(table.list[at-1:], table.list[at:])
	}
	t.rawSet(table, number(float64(end)), nil)
	return t.Return(v)
}

// A sorter implements sort.Interface for table.sort, using the program's comparison function if there is one. An
// inconsistent comparison function is harmless: it only makes the order unspecified.
type sorter struct {
	t    *Thread
	list []Value
	less Value
}

func (s *sorter) Len() int      { return len(s.list) }
func (s *sorter) Swap(i, j int) { s.list[i], s.list[j] = s.list[j], s.list[i] }
func (s *sorter) Less(i, j int) bool {
	s.t.Spend(1)
	if s.less != nil {
		return isTruthy(s.t.Call1(s.less, s.list[i], s.list[j]))
	}
	return s.t.less(s.list[i], s.list[j])
}

func tableSort(t *Thread, args []Value) []Value {
	table := t.TableArg(args, 0)
	s := &sorter{t: t}
	if arg(args, 1) != nil {
		s.less = t.functionArg(args, 1)
	}
	if table.readOnly {
		t.failHere("Attempt to modify a readonly table")
	}
	// Sort a copy, because the comparison function may modify the table during the sort.
	t.Charge(16 * table.Len())
	s.list = append([]Value(nil), table.list...)
	stack, top := t.stack, t.top
	t.hold(&Table{list: s.list})
	sort.Sort(s)
	t.stack, t.top = stack, top
	table.list = s.list
	table.trim()
	return nil
}
