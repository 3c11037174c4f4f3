package script

import (
	"encoding/binary"
	"math"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// maxPackDepth is the maximum nesting depth of tables in cmsgpack.pack. Deeper tables are encoded as nil.
const maxPackDepth = 16

func msgpackLibrary() *lua.Table {
	lib := lua.NewLibrary(map[string]lua.Native{
		"pack": func(t *lua.Thread, args []lua.Value) []lua.Value {
			if len(args) == 0 {
				t.ArgError(-1, "MessagePack pack needs input.")
			}
			p := packer{t: t}
			for _, v := range args {
				p.value(v, 0)
			}
			return t.Return(t.String(string(p.out)))
		},
		"unpack": func(t *lua.Thread, args []lua.Value) []lua.Value { return unpackAll(t, args, 0, 0) },
		"unpack_one": func(t *lua.Thread, args []lua.Value) []lua.Value {
			return unpackAll(t, args, 1, t.OptInt(args, 1, 0))
		},
		"unpack_limit": func(t *lua.Thread, args []lua.Value) []lua.Value {
			return unpackAll(t, args, t.IntArg(args, 1), t.OptInt(args, 2, 0))
		},
	})
	lib.Set("_NAME", "cmsgpack")
	lib.Set("_VERSION", "lua-cmsgpack 0.4.0")
	lib.Set("_DESCRIPTION", "MessagePack")
	lib.Set("_COPYRIGHT", "")
	return lib
}

// A packer encodes Lua values as MessagePack.
type packer struct {
	t   *lua.Thread
	out []byte
}

func (p *packer) value(v lua.Value, depth int) {
	p.t.Charge(24)
	switch v := v.(type) {
	case string:
		// Charge three times the string's size. When the output buffer grows, its discarded older copies also use
		// memory.
		p.t.Charge(3 * len(v))
		switch n := len(v); {
		case n < 32:
			p.out = append(p.out, 0xa0|byte(n))
		case n <= math.MaxUint8:
			p.out = append(p.out, 0xd9, byte(n))
		default:
			p.size(0xda, n)
		}
		p.out = append(p.out, v...)
	case bool:
		if v {
			p.out = append(p.out, 0xc3)
		} else {
			p.out = append(p.out, 0xc2)
		}
	case float64:
		p.number(v)
	case *lua.Table:
		if depth < maxPackDepth {
			p.table(v, depth+1)
			return
		}
		p.out = append(p.out, 0xc0)
	default:
		p.out = append(p.out, 0xc0)
	}
}

// size appends a MessagePack header: the type byte given by code, then the length n in 16 bits. If n needs more than 16
// bits, it appends code+1 and a 32-bit length instead.
func (p *packer) size(code byte, n int) {
	if n <= math.MaxUint16 {
		p.out = binary.BigEndian.AppendUint16(append(p.out, code), uint16(n))
		return
	}
	p.out = binary.BigEndian.AppendUint32(append(p.out, code+1), uint32(n))
}

// number encodes f. An integer uses the shortest encoding. Any other number is encoded as a float32 if that is
// lossless, and otherwise as a float64.
func (p *packer) number(f float64) {
	i := int64(f)
	if float64(i) != f || f >= math.MaxInt64 {
		if single := float32(f); float64(single) == f {
			p.out = binary.BigEndian.AppendUint32(append(p.out, 0xca), math.Float32bits(single))
			return
		}
		p.out = binary.BigEndian.AppendUint64(append(p.out, 0xcb), math.Float64bits(f))
		return
	}
	switch {
	case i >= -32 && i < 128:
		p.out = append(p.out, byte(i))
	case i >= 0 && i <= math.MaxUint8:
		p.out = append(p.out, 0xcc, byte(i))
	case i >= 0 && i <= math.MaxUint16:
		p.out = binary.BigEndian.AppendUint16(append(p.out, 0xcd), uint16(i))
	case i >= 0 && i <= math.MaxUint32:
		p.out = binary.BigEndian.AppendUint32(append(p.out, 0xce), uint32(i))
	case i >= 0:
		p.out = binary.BigEndian.AppendUint64(append(p.out, 0xcf), uint64(i))
	case i >= math.MinInt8:
		p.out = append(p.out, 0xd0, byte(i))
	case i >= math.MinInt16:
		p.out = binary.BigEndian.AppendUint16(append(p.out, 0xd1), uint16(i))
	case i >= math.MinInt32:
		p.out = binary.BigEndian.AppendUint32(append(p.out, 0xd2), uint32(i))
	default:
		p.out = binary.BigEndian.AppendUint64(append(p.out, 0xd3), uint64(i))
	}
}

// table encodes table as a MessagePack array if its keys are 1 to n, and otherwise as a map.
func (p *packer) table(table *lua.Table, depth int) {
	n := 0
	largest := 0.0
	isList := true
	p.t.Each(table, func(k, _ lua.Value) bool {
		n++
		f, is := k.(float64)
		isIndex := is && f >= 1 && f == math.Floor(f)
		isList = isList && isIndex
		largest = max(largest, f)
		return true
	})
	p.t.Spend(n / 4)
	if isList && largest == float64(n) {
		if n < 16 {
			p.out = append(p.out, 0x90|byte(n))
		} else {
			p.size(0xdc, n)
		}
		for i := range n {
			p.value(table.Get(float64(i+1)), depth)
		}
		return
	}
	if n < 16 {
		p.out = append(p.out, 0x80|byte(n))
	} else {
		p.size(0xde, n)
	}
	p.t.Each(table, func(k, v lua.Value) bool {
		p.value(k, depth)
		p.value(v, depth)
		return true
	})
}

// An unpacker decodes MessagePack into Lua values.
type unpacker struct {
	t    *lua.Thread
	rest string
}

// unpackAll decodes up to limit MessagePack values from the string args[0], starting at the given byte offset. The
// first result is the offset of the next value, or -1 at the end of the input. If limit and offset are both 0,
// unpackAll decodes all values and omits that first result.
func unpackAll(t *lua.Thread, args []lua.Value, limit, offset int) []lua.Value {
	s := t.StringArg(args, 0)
	if limit < 0 || offset < 0 {
		t.Fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(s))
	}
	if offset > len(s) {
		t.Fail("Start offset %d greater than input length %d.", offset, len(s))
	}
	all := limit == 0 && offset == 0
	u := unpacker{t, s[offset:]}
	var values []lua.Value
	if !all {
		values = append(values, nil)
	}
	for n := 0; u.rest != "" && (all || n < limit); n++ {
		if len(values) > 8000 {
			t.Fail("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
		}
		values = append(values, u.value())
	}
	if !all {
		next := len(s) - len(u.rest)
		if u.rest == "" {
			next = -1
		}
		values[0] = float64(next)
	}
	return values
}

func (u *unpacker) take(n int) string {
	if n > len(u.rest) {
		u.t.Fail("Missing bytes in input.")
	}
	s := u.rest[:n]
	u.rest = u.rest[n:]
	return s
}

// integer reads a big-endian unsigned integer of size bytes.
func (u *unpacker) integer(size int) (n uint64) {
	for _, c := range []byte(u.take(size)) {
		n = n<<8 | uint64(c)
	}
	return n
}

// length reads a length of size bytes. On a 32-bit system, it clamps the length, which then exceeds any input.
func (u *unpacker) length(size int) int { return int(min(u.integer(size), math.MaxInt)) }

func (u *unpacker) string(n int) lua.Value { return u.t.Substring(u.take(n)) }

func (u *unpacker) value() lua.Value {
	u.t.Spend(1)
	switch c := u.take(1)[0]; {
	case c < 0x80:
		return float64(c)
	case c < 0x90:
		return u.pairs(int(c & 15))
	case c < 0xa0:
		return u.list(int(c & 15))
	case c < 0xc0:
		return u.string(int(c & 31))
	case c >= 0xe0:
		return float64(int8(c))
	case c == 0xc0:
		return nil
	case c == 0xc2, c == 0xc3:
		return c == 0xc3
	case c == 0xca:
		return float64(math.Float32frombits(uint32(u.integer(4))))
	case c == 0xcb:
		return math.Float64frombits(u.integer(8))
	case c >= 0xcc && c <= 0xcf:
		return float64(int64(u.integer(1 << (c - 0xcc)))) // As in Redis, integers from 2^63 become negative.
	case c >= 0xd0 && c <= 0xd3:
		size := 1 << (c - 0xd0)
		return float64(int64(u.integer(size)<<(64-8*size)) >> (64 - 8*size))
	case c == 0xd9:
		return u.string(u.length(1))
	case c == 0xda, c == 0xdb:
		return u.string(u.length(2 << (c - 0xda)))
	case c == 0xdc, c == 0xdd:
		return u.list(u.length(2 << (c - 0xdc)))
	case c == 0xde, c == 0xdf:
		return u.pairs(u.length(2 << (c - 0xde)))
	}
	u.t.Fail("Bad data format in input.")
	return nil
}

func (u *unpacker) list(n int) lua.Value {
	u.t.Nest()
	table := u.t.NewTable()
	for i := range n {
		u.t.SetField(table, float64(i+1), u.value())
	}
	u.t.Unnest()
	return table
}

func (u *unpacker) pairs(n int) lua.Value {
	u.t.Nest()
	table := u.t.NewTable()
	for range n {
		k, v := u.value(), u.value()
		if f, is := k.(float64); is && math.IsNaN(f) {
			u.t.Throw("table index is NaN")
		} else if k == nil {
			u.t.Throw("table index is nil")
		}
		u.t.SetField(table, k, v)
	}
	u.t.Unnest()
	return table
}
