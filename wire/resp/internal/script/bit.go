package script

import (
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// bitLibrary implements Lua's bit library, which provides bitwise operations on 32-bit integers.
var bitLibrary = map[string]lua.Native{
	"tobit": func(t *lua.Thread, args []lua.Value) []lua.Value { return bitResult(t, bitArg(t, args, 0)) },
	"bnot":  func(t *lua.Thread, args []lua.Value) []lua.Value { return bitResult(t, ^bitArg(t, args, 0)) },
	"bswap": func(t *lua.Thread, args []lua.Value) []lua.Value {
		return bitResult(t, bits.ReverseBytes32(bitArg(t, args, 0)))
	},
	"band":    bitFold(func(a, b uint32) uint32 { return a & b }),
	"bor":     bitFold(func(a, b uint32) uint32 { return a | b }),
	"bxor":    bitFold(func(a, b uint32) uint32 { return a ^ b }),
	"lshift":  bitShift(func(a uint32, n int) uint32 { return a << n }),
	"rshift":  bitShift(func(a uint32, n int) uint32 { return a >> n }),
	"arshift": bitShift(func(a uint32, n int) uint32 { return uint32(int32(a) >> n) }),
	"rol":     bitShift(bits.RotateLeft32),
	"ror":     bitShift(func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) }),
	"tohex": func(t *lua.Thread, args []lua.Value) []lua.Value {
		digits := t.OptInt(args, 1, 8)
		s := strconv.FormatUint(uint64(bitArg(t, args, 0))|1<<32, 16)[1:]
		if digits < 0 {
			digits, s = -digits, strings.ToUpper(s)
		}
		return t.Return(t.String(s[8-min(digits, 8):]))
	},
}

// bitArg rounds the numeric argument args[i] to an integer and returns its low 32 bits.
func bitArg(t *lua.Thread, args []lua.Value, i int) uint32 {
	// Adding this constant to a float64 rounds the number to an integer, and leaves that integer in the low bits of the
	// mantissa.
	const shift = 1<<52 + 1<<51
	return uint32(math.Float64bits(t.NumberArg(args, i) + shift))
}

func bitResult(t *lua.Thread, n uint32) []lua.Value { return t.Return(float64(int32(n))) }

func bitFold(f func(a, b uint32) uint32) lua.Native {
	return func(t *lua.Thread, args []lua.Value) []lua.Value {
		n := bitArg(t, args, 0)
		for i := 1; i < len(args); i++ {
			n = f(n, bitArg(t, args, i))
		}
		return bitResult(t, n)
	}
}

func bitShift(f func(a uint32, n int) uint32) lua.Native {
	return func(t *lua.Thread, args []lua.Value) []lua.Value {
		return bitResult(t, f(bitArg(t, args, 0), int(bitArg(t, args, 1)&31)))
	}
}
