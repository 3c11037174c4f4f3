package lua_test

import (
	"errors"
	"math"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// prelude defines big, which returns a new string of 50,000 bytes.
const prelude = "local function big() return ('x'):rep(5e4) end "

func runProgram(t *testing.T, l lua.Limits, src string) (result lua.Value, err error) {
	t.Helper()
	p, err := lua.NewEnvironment(nil, "KEYS").Compile("user_script", prelude+src)
	testutil.OK(t, err)
	l.Steps = math.MaxInt
	err = p.Run(l, nil, func(_ *lua.Thread, v lua.Value) { result = v }, lua.NewTable())
	return result, err
}

// TestGarbageDoesNotCount checks that a program may allocate several times its memory limit if it retains little.
func TestGarbageDoesNotCount(t *testing.T) {
	for _, src := range []string{
		"for i = 1, 1e4 do local t = {a = 1, b = i} end",
		"for i = 1, 100 do local s = big() .. i end",
		"for i = 1, 100 do local t = {big()} t.cycle = t end",
		"for i = 1, 100 do local s = big() local function f() return s end end",
		"for i = 1, 100 do pcall(error, big()) end",
		"for i = 1, 100 do coroutine.wrap(big)() end",
		"for i = 1, 200 do coroutine.wrap(function() coroutine.yield() end)() end",
		"pcall(function() for i = 1, 100 do big() end end)",
		"local t = {} for i = 1, 100 do t[i] = big():sub(1, 40) end",
		"local s, t = big(), {} for i = 1, 1000 do t[i] = s big() end",
		"local c = coroutine.wrap(function(s) while s do s = coroutine.yield() end end) " +
			"for i = 1, 100 do c(big()) end",
	} {
		if _, err := runProgram(t, lua.Limits{Memory: 1 << 20}, src); err != nil {
			t.Errorf("%s: %v", src, err)
		}
	}
}

// TestReachableMemoryCounts checks that values count against the memory limit wherever a program keeps them. Each
// program is the body of a function f that retains one string while it calls itself, 25 levels deep. The limit
// leaves room for the stack, but not for the strings.
func TestReachableMemoryCounts(t *testing.T) {
	for _, src := range []string{
		"local s = big() f()", "KEYS[n] = big() f()", "local t = {[big()] = 1} f()",
		"local t = setmetatable({}, {big()}) f()", "local g = holding(big()) f()", "local g = big():gmatch('x') f()",
		"local _ = big() == f()", "local _ = big() ~= f()", "local _ = big() < f()", "local _ = big() <= f()",
		"local _ = big() > f()", "local _ = big() >= f()", "local _ = big() + f()", "local _ = big() .. f()",
		"local _ = ({big()})[f()]", "({big()})[f()] = 1", "({})[big()] = f()", "({big()})[f()], n = 1, 1",
		"local _ = {a = big(), f()}", "local _ = {big(), f()}", "local _ = {[big()] = f()}",
		"holding(big())(f())", "type(big(), f())", "big():len(f())", "for _ in pairs({big()}) do f() end",
		"(function(...) f() return ... end)(big())",
		"local c = coroutine.wrap(function(...) coroutine.yield() return ... end) c(big()) f()",
		"local c = coroutine.create(function() local s = big() coroutine.yield() end) coroutine.resume(c) f()",
		"local t = {big(), 1, 1} table.sort(t, function() t[1] = 1 f() end)",
		"('ab'):gsub('.', function(c) if c == 'a' then return big() end f() end)",
	} {
		_, err := runProgram(t, lua.Limits{Memory: 4 << 20}, `local function big() return ('x'):rep(2e5) end
			local function holding(s) return function() return s end end
			local n = 0
			local function f() n = n + 1 if n > 25 then error('too deep') end; `+src+` end f()`)
		if !errors.Is(err, lua.ErrMemory) {
			t.Errorf("%s: got %v, want ErrMemory", src, err)
		}
	}
}

// TestRefusedReservation checks that a program reuses its garbage if it can reserve no more memory.
func TestRefusedReservation(t *testing.T) {
	left := 2 << 20
	_, err := runProgram(t, lua.Limits{Memory: 1 << 30, Reserve: func(n int) error {
		if n > left {
			return lua.ErrMemory
		}
		left -= n
		return nil
	}}, "local t = {} for i = 1, 200 do t[i % 36] = big() end")
	testutil.OK(t, err)
}

// TestDeepRecursion checks that calls nest as deeply as in Redis, and that endless recursion raises a Lua error.
func TestDeepRecursion(t *testing.T) {
	got, err := runProgram(t, lua.Limits{Memory: 100 << 20},
		"local n = 0 local function f() n = n + 1 return 1 + f() end pcall(f) return n")
	if testutil.OK(t, err); got.(float64) < 19_900 {
		t.Errorf("calls nest %v deep, want at least 19,900", got)
	}
}
