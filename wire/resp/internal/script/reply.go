package script

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// A replyParser converts a RESP-encoded command reply to Lua values.
type replyParser struct {
	t    *lua.Thread
	rest []byte
}

func (p *replyParser) line() string {
	line, rest, _ := bytes.Cut(p.rest, []byte("\r\n"))
	p.rest = rest
	return string(line)
}

// bulk reads the payload of a bulk string. length is the decimal byte count from its header.
func (p *replyParser) bulk(length string) string {
	n, _ := strconv.Atoi(length)
	n = min(max(n, 0), len(p.rest))
	p.t.Charge(n + 16)
	s := string(p.rest[:n])
	p.rest = p.rest[min(n+2, len(p.rest)):]
	return s
}

// value reads the next RESP value. Bulk strings become Lua strings, integers become numbers and arrays become tables.
// Most other types become a table with one field that names the type, such as ok or map.
func (p *replyParser) value() lua.Value {
	line := p.line()
	if line == "" {
		return nil
	}
	kind, line := line[0], line[1:]
	switch kind {
	case '$':
		if line == "-1" {
			return false
		}
		return p.bulk(line)
	case ':':
		n, _ := strconv.ParseInt(line, 10, 64)
		return float64(n)
	case '+':
		return tagged(p.t, "ok", line)
	case '-':
		return errorTable(p.t, "-"+line)
	case '*':
		if line == "-1" {
			return false
		}
		return p.list(line)
	case '%':
		return tagged(p.t, "map", p.pairs(line, true))
	case '~':
		return tagged(p.t, "set", p.pairs(line, false))
	case '|': // skip a RESP3 attribute and return the value that follows
		p.pairs(line, true)
		return p.value()
	case '#':
		return line == "t"
	case ',':
		f, _ := lua.ToNumber(line)
		return tagged(p.t, "double", f)
	case '(':
		return tagged(p.t, "big_number", line)
	case '=':
		format, text, _ := strings.Cut(p.bulk(line), ":")
		table := tagged(p.t, "string", text)
		p.t.SetField(table, "format", format)
		return tagged(p.t, "verbatim_string", table)
	}
	return nil // RESP3 null
}

func (p *replyParser) list(length string) *lua.Table {
	n, _ := strconv.Atoi(length)
	n = min(max(n, 0), len(p.rest)/3)
	p.t.Charge(n * 16)
	list := make([]lua.Value, 0, n)
	for range n {
		list = append(list, p.value())
	}
	return p.t.NewTable(list...)
}

// pairs reads a RESP3 map, or a set if isMap is false, into a table. Each set member becomes a key with the value true.
func (p *replyParser) pairs(length string, isMap bool) *lua.Table {
	n, _ := strconv.Atoi(length)
	table := p.t.NewTable()
	for range n {
		k, v := p.value(), lua.Value(true)
		if isMap {
			v = p.value()
		}
		if k != nil {
			p.t.SetField(table, k, v)
		}
	}
	return table
}

// A replyWriter encodes a script's return value as a RESP reply.
type replyWriter struct {
	t       *lua.Thread
	dst     []byte
	client3 bool // whether the client uses RESP3
	script3 bool // whether the script selected RESP3 with redis.setresp
}

// maxDepth is the maximum nesting depth of tables in a script's return value.
const maxDepth = 1000

func (w *replyWriter) append(v lua.Value, depth int) {
	w.t.Charge(32)
	if depth > maxDepth {
		w.dst = append(w.dst, "-ERR reached lua stack limit\r\n"...)
		return
	}
	switch v := v.(type) {
	case string:
		// Charge three times the string's size. When the output buffer grows, its discarded older copies also use
		// memory.
		w.t.Charge(3 * len(v))
		w.bulk('$', v)
	case bool:
		w.bool(v)
	case float64:
		w.head(':', toInteger(v))
	case *lua.Table:
		w.table(v, depth)
	default:
		w.null()
	}
}

// toInteger truncates f to an integer. Out-of-range values become math.MinInt64, as with a C cast on most machines.
func toInteger(f float64) int64 {
	if f >= math.MinInt64 && f < math.MaxInt64 {
		return int64(f)
	}
	return math.MinInt64
}

func (w *replyWriter) head(kind byte, n int64) {
	w.dst = append(strconv.AppendInt(append(w.dst, kind), n, 10), "\r\n"...)
}

func (w *replyWriter) bulk(kind byte, s string) {
	w.head(kind, int64(len(s)))
	w.dst = append(append(w.dst, s...), "\r\n"...)
}

func (w *replyWriter) null() {
	if w.client3 {
		w.dst = append(w.dst, "_\r\n"...)
	} else {
		w.dst = append(w.dst, "$-1\r\n"...)
	}
}

func (w *replyWriter) bool(v bool) {
	switch {
	case w.script3 && w.client3 && v:
		w.dst = append(w.dst, "#t\r\n"...)
	case w.script3 && w.client3:
		w.dst = append(w.dst, "#f\r\n"...)
	case v:
		w.head(':', 1)
	case w.script3:
		w.head(':', 0)
	default:
		w.null()
	}
}

// table encodes the Lua table v. A field such as err, ok, double or map selects the RESP type. A table without such a
// field is encoded as an array.
func (w *replyWriter) table(v *lua.Table, depth int) {
	if text, is := v.Get("err").(string); is {
		w.t.Charge(len(text))
		w.dst = appendError(w.dst, text)
		return
	}
	if text, is := v.Get("ok").(string); is {
		w.t.Charge(len(text))
		w.dst = append(append(append(w.dst, '+'), oneLine(text)...), "\r\n"...)
		return
	}
	if f, is := v.Get("double").(float64); is {
		w.double(f)
		return
	}
	if text, is := v.Get("big_number").(string); is {
		w.t.Charge(3 * len(text))
		text = oneLine(text)
		if w.client3 {
			w.dst = append(append(append(w.dst, '('), text...), "\r\n"...)
		} else {
			w.bulk('$', text)
		}
		return
	}
	if verbatim, is := v.Get("verbatim_string").(*lua.Table); is {
		format, hasFormat := verbatim.Get("format").(string)
		text, is := verbatim.Get("string").(string)
		if is && hasFormat {
			w.t.Charge(3 * len(text))
			if w.client3 {
				w.bulk('=', (format + "   ")[:3]+":"+text)
			} else {
				w.bulk('$', text)
			}
			return
		}
	}
	if pairs, is := v.Get("map").(*lua.Table); is {
		w.pairs(pairs, depth, true)
		return
	}
	if members, is := v.Get("set").(*lua.Table); is {
		w.pairs(members, depth, false)
		return
	}
	n := 0
	for v.Get(float64(n+1)) != nil {
		n++
	}
	w.t.Spend(n)
	w.head('*', int64(n))
	for i := range n {
		w.append(v.Get(float64(i+1)), depth+1)
	}
}

func (w *replyWriter) double(f float64) {
	s := lua.FormatG(f, 17)
	if w.client3 {
		w.dst = append(append(append(w.dst, ','), s...), "\r\n"...)
	} else {
		w.bulk('$', s)
	}
}

// pairs encodes table as a map, or encodes its keys as a set if isMap is false. RESP2 clients receive a flat array.
func (w *replyWriter) pairs(table *lua.Table, depth int, isMap bool) {
	n := 0
	w.t.Each(table, func(_, _ lua.Value) bool {
		n++
		return true
	})
	w.t.Spend(n)
	switch {
	case w.client3 && isMap:
		w.head('%', int64(n))
	case w.client3:
		w.head('~', int64(n))
	case isMap:
		w.head('*', int64(2*n))
	default:
		w.head('*', int64(n))
	}
	w.t.Each(table, func(k, v lua.Value) bool {
		w.append(k, depth+1)
		if isMap {
			w.append(v, depth+1)
		}
		return true
	})
}

// appendError appends a RESP error reply to dst. text must start with the error code, such as "ERR".
func appendError(dst []byte, text string) []byte {
	return append(append(append(dst, '-'), oneLine(strings.TrimRight(text, "\r\n"))...), "\r\n"...)
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ").Replace

// errorText returns the message to send to the client for an error that the script did not catch.
func errorText(e *lua.Error) string {
	table, is := e.Value.(*lua.Table)
	if !is {
		return "ERR " + lua.Display(e.Value)
	}
	if s, is := lua.ToString(table.Get("err")); is {
		return s
	}
	return "ERR execution failure"
}
