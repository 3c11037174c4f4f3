package lua_test

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// FuzzProgram checks that any source code that compiles either finishes, raises a Lua error or hits a resource limit,
// and never crashes the interpreter.
func FuzzProgram(f *testing.F) {
	for _, src := range programs(f) {
		f.Add(src)
	}
	for _, src := range []string{
		"local a, b = ... for i = 1, 3 do local c = i a = function() return c, b end end return a()",
		"local t = {1, 2, x = 3, [4] = 5, f = function(self, ...) return arg.n end} return t:f(1) + #t",
		"goto x", "return 0x1p4 .. 1e5 .. '\\065' .. [==[a]==] --[[b]] --c", "repeat local x = 1 until x",
		"return ('%5.2f %q'):format(1, 'a'):gsub('(%w)(%b())', '%2%1')", "return select('#', unpack({1, nil, 3}))",
		"local t = setmetatable({}, {__index = table}) t:insert(1) t:sort() return t:concat(',')",
	} {
		f.Add(src)
	}
	env := lua.NewEnvironment(nil, "KEYS")
	f.Fuzz(func(t *testing.T, src string) {
		p, err := env.Compile("user_script", src)
		if err != nil {
			return
		}
		few := lua.Limits{Steps: 20_000, Memory: 1 << 20}
		err = p.Run(few, nil, func(*lua.Thread, lua.Value) {}, false)
		var caught *lua.Error
		if err != nil && !errors.As(err, &caught) && !errors.Is(err, lua.ErrSteps) && !errors.Is(err, lua.ErrMemory) {
			t.Error(err)
		}
	})
}
