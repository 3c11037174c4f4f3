package script

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// structLibrary implements Lua's struct library, which converts values to and from the binary layout of C structs.
var structLibrary = map[string]lua.Native{"pack": structPack, "unpack": structUnpack, "size": structSize}

// A layout parses a format string of Lua's struct library, such as ">I2". The byte order and alignment options (>, <
// and !) apply to all later items.
type layout struct {
	t      *lua.Thread
	format string
	big    bool
	align  int
	at     int // current byte offset in the packed data
}

// maxItem is the largest size that a struct format string may specify.
const maxItem = 1 << 30

func newLayout(t *lua.Thread, args []lua.Value) layout {
	format := t.StringArg(args, 0)
	// Parsing a long format string takes time, so count its length against the script's step limit.
	t.Spend(len(format) / 32)
	return layout{t: t, format: format, align: 1}
}

// count consumes a decimal number from the format string, or returns defaultValue if no digit follows.
func (l *layout) count(defaultValue int) int {
	digits := len(l.format) - len(strings.TrimLeft(l.format, "0123456789"))
	if digits == 0 {
		return defaultValue
	}
	n, err := strconv.Atoi(l.format[:digits])
	if err != nil || n > maxItem {
		l.t.Fail("integral size overflow")
	}
	l.format = l.format[digits:]
	return n
}

func powerOfTwo(n int) bool { return n > 0 && n&(n-1) == 0 }

// next consumes the next item of the format string. It returns the item's format letter, its size and the number of
// padding bytes before it. At the end of the format, item is 0.
func (l *layout) next() (item byte, size, padding int) {
	for l.format != "" {
		l.t.Spend(1)
		item, l.format = l.format[0], l.format[1:]
		switch item {
		case ' ':
			continue
		case '>', '<':
			l.big = item == '>'
			continue
		case '!':
			l.align = l.count(8)
			if !powerOfTwo(l.align) {
				l.t.Fail("alignment %d is not a power of 2", l.align)
			}
			continue
		case 'b', 'B', 'x':
			size = 1
		case 'h', 'H':
			size = 2
		case 'l', 'L', 'T', 'd':
			size = 8
		case 'f':
			size = 4
		case 'c':
			size = l.count(1)
		case 's':
		case 'i', 'I':
			if size = l.count(4); size > 32 {
				l.t.Fail("integral size %d is larger than limit of 32", size)
			}
		default:
			l.t.ArgError(0, "invalid format option '"+string(rune(item))+"'")
		}
		if size > 0 && item != 'c' {
			by := min(size, l.align)
			padding = (by - l.at&(by-1)) & (by - 1)
		}
		l.at += padding + size
		return item, size, padding
	}
	return 0, 0, 0
}

func structSize(t *lua.Thread, args []lua.Value) []lua.Value {
	l := newLayout(t, args)
	for {
		switch item, size, _ := l.next(); {
		case item == 0:
			return t.Return(float64(l.at))
		case item == 's':
			t.ArgError(0, "option 's' has no fixed size")
		case item == 'c' && size == 0:
			t.ArgError(0, "option 'c0' has no fixed size")
		}
	}
}

func structPack(t *lua.Thread, args []lua.Value) []lua.Value {
	l := newLayout(t, args)
	var out []byte
	for arg := 1; ; {
		item, size, padding := l.next()
		// Charge three times the appended size. When the buffer grows, its discarded older copies also use memory.
		t.Charge(3 * (padding + size))
		out = append(out, make([]byte, padding)...)
		switch item {
		case 0:
			return t.Return(t.String(string(out)))
		case 'x':
			out = append(out, 0)
			continue
		case 'f':
			out = l.append(out, uint64(math.Float32bits(float32(t.NumberArg(args, arg)))), 4)
		case 'd':
			out = l.append(out, math.Float64bits(t.NumberArg(args, arg)), 8)
		case 'c', 's':
			s := t.StringArg(args, arg)
			if size == 0 {
				size = len(s)
				l.at += size
				t.Charge(3 * size)
			}
			if len(s) < size {
				// Blame the argument after the faulty one, as Redis does, so that the error messages match.
				t.ArgError(arg+1, "string too short")
			}
			out = append(out, s[:size]...)
			if item == 's' {
				out = append(out, 0)
				l.at++
			}
		default:
			f := t.NumberArg(args, arg)
			n := uint64(toInteger(f))
			if f >= math.MaxInt64 {
				n = uint64(f)
			}
			out = l.append(out, n, size)
		}
		arg++
	}
}

// append appends the least significant bytes of n to out, in the layout's byte order. size is the number of bytes to
// append.
func (l *layout) append(out []byte, n uint64, size int) []byte {
	from := len(out)
	for i := range size {
		out = append(out, byte(n>>(8*i)))
	}
	if l.big {
		slices.Reverse(out[from:])
	}
	return out
}

func structUnpack(t *lua.Thread, args []lua.Value) []lua.Value {
	l := newLayout(t, args)
	data := t.StringArg(args, 1)
	l.at = t.OptInt(args, 2, 1) - 1
	if l.at < 0 {
		t.ArgError(2, "offset must be 1 or greater")
	}
	var values []lua.Value
	for {
		item, size, _ := l.next()
		if item == 0 {
			return append(values, float64(l.at+1))
		}
		if l.at > len(data) {
			t.ArgError(1, "data string too short")
		}
		piece := data[max(l.at-size, 0):l.at]
		var v lua.Value
		switch item {
		case 'x':
			continue
		case 'f':
			v = float64(math.Float32frombits(uint32(l.integer(piece))))
		case 'd':
			v = math.Float64frombits(l.integer(piece))
		case 'c':
			if size == 0 {
				piece, values = l.readCounted(data, values)
			}
			v = t.Substring(piece)
		case 's':
			end := strings.IndexByte(data[l.at:], 0)
			if end < 0 {
				t.Fail("unfinished string in data")
			}
			v = t.Substring(data[l.at : l.at+end])
			l.at += end + 1
		default:
			n := l.integer(piece)
			v = float64(n)
			if item >= 'a' { // lowercase format letters are signed integers
				unused := max(64-8*size, 0)
				v = float64(int64(n<<unused) >> unused)
			}
		}
		if values = append(values, v); len(values) > 8000 {
			t.Fail("too many results to unpack")
		}
	}
}

// readCounted implements the struct.unpack format "c0", which reads a string from data. The string's length is the last
// element of values. readCounted returns the string, and values without that last element.
func (l *layout) readCounted(data string, values []lua.Value) (string, []lua.Value) {
	if len(values) == 0 {
		l.t.Fail("format 'c0' needs a previous size")
	}
	n, is := lua.ToNumber(values[len(values)-1])
	if !is {
		l.t.Fail("format 'c0' needs a previous size")
	}
	if !(n >= 0 && n <= float64(len(data)-l.at)) {
		l.t.ArgError(1, "data string too short")
	}
	from := l.at
	l.at += int(n)
	return data[from:l.at], values[:len(values)-1]
}

// integer decodes the given bytes as an integer in the layout's byte order, and returns the low 64 bits.
func (l *layout) integer(piece string) uint64 {
	var b [8]byte
	if l.big {
		for i := range min(len(piece), 8) {
			b[i] = piece[len(piece)-1-i]
		}
	} else {
		copy(b[:], piece)
	}
	return binary.LittleEndian.Uint64(b[:])
}
