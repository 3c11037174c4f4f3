package lua_test

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// limits are the resource limits for the tests. They are small so that the tests run quickly.
var limits = lua.Limits{Steps: 100_000, Memory: 4 << 20}

// programs returns the test programs in testdata/hostile.lua by name. In that file, each program starts with a line
// "--- name".
func programs(t testing.TB) map[string]string {
	b, err := os.ReadFile("testdata/hostile.lua")
	testutil.OK(t, err)
	all := make(map[string]string)
	for _, part := range strings.Split(string(b), "\n--- ")[1:] {
		name, src, _ := strings.Cut(part, "\n")
		all[name] = src
	}
	return all
}

// TestBounds checks that programs that loop forever or allocate too much are aborted by the step or memory limit, even
// if they catch errors, and that they leak no goroutines.
func TestBounds(t *testing.T) {
	env := lua.NewEnvironment(nil)
	for name, src := range programs(t) {
		t.Run(name, func(t *testing.T) {
			p, err := env.Compile("user_script", src)
			if err != nil {
				t.Fatal(err)
			}
			before := runtime.NumGoroutine()
			began := time.Now()
			err = p.Run(limits, nil, func(_ *lua.Thread, v lua.Value) { t.Errorf("got %.100v, want an error", v) })
			t.Log(time.Since(began), err)
			if !errors.Is(err, lua.ErrSteps) && !errors.Is(err, lua.ErrMemory) {
				t.Errorf("got error %v, want ErrSteps or ErrMemory", err)
			}
			if n := runtime.NumGoroutine(); n > before {
				t.Errorf("leaked %d goroutines", n-before)
			}
		})
	}
}

// TestDeeplyNestedSource checks that the compiler rejects source code that is nested deeply enough to overflow the
// stack.
func TestDeeplyNestedSource(t *testing.T) {
	env := lua.NewEnvironment(nil)
	for _, part := range [][2]string{{"(", ")"}, {"{", "}"}, {"#", ""}, {"not ", ""}, {"- ", ""}, {"2^", ""},
		{"''..", ""}, {"1+", ""}, {"1<", ""}, {"f(", ")"},
		{"function() return ", " end"}, {"a.", "a"}, {"f", "()"}, {"a[", "]"}} {
		text := part[0] + part[1]
		n := lua.MaxText/len(text) - 10
		_, err := env.Compile("user_script", "return "+strings.Repeat(part[0], n)+"1"+strings.Repeat(part[1], n))
		if err == nil {
			t.Errorf("%q nested %d times compiled, want an error", text, n)
		}
	}
	for _, block := range []string{"do ", "while a do ", "if a then ", "repeat ", "for i = 1, 2 do ", "function f() "} {
		if _, err := env.Compile("user_script", strings.Repeat(block, lua.MaxText/len(block))); err == nil {
			t.Errorf("deeply nested %q compiled, want an error", block)
		}
	}
}
