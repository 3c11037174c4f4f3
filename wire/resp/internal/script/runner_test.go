package script_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/lua"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// run runs the script text and returns its RESP-encoded result. Every command that the script calls receives the given
// reply.
func run(t testing.TB, r *script.Runner, text, reply string) string {
	t.Helper()
	s, err := r.CompileScript([]byte(text))
	testutil.OK(t, err)
	got, err := r.Run(t.Context(), s, &script.Call{
		Do: func([][]byte, bool) ([]byte, error) { return []byte(reply), nil },
	}, nil)
	testutil.OK(t, err)
	return string(got)
}

// TestCommandReplies checks how RESP3 replies to redis.call are converted to Lua values.
func TestCommandReplies(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	for _, c := range []struct{ reply, text, want string }{
		{"%2\r\n$1\r\na\r\n:1\r\n$1\r\nb\r\n*1\r\n:2\r\n", "return v.map.a + v.map.b[1]", ":3\r\n"},
		{"~2\r\n$1\r\na\r\n$1\r\nb\r\n", "return v.set.a and v.set.b and not v.set.c", ":1\r\n"},
		{",1.5\r\n", "return v.double * 2", ":3\r\n"},
		{",inf\r\n", "return tostring(v.double)", "$3\r\ninf\r\n"},
		{"(123456789012345678901234567890\r\n", "return v.big_number", "$30\r\n123456789012345678901234567890\r\n"},
		{"=8\r\ntxt:abcd\r\n", "return v.verbatim_string.format .. v.verbatim_string.string", "$7\r\ntxtabcd\r\n"},
		{"#t\r\n", "return {v == true}", "*1\r\n:1\r\n"},
		{"#f\r\n", "return {v == false}", "*1\r\n:1\r\n"},
		{"_\r\n", "return {v == nil}", "*1\r\n:1\r\n"},
		{"*-1\r\n", "return {v == false}", "*1\r\n:1\r\n"},
		{"|1\r\n+key\r\n+value\r\n:5\r\n", "return v", ":5\r\n"},
		{"%1\r\n+a\r\n+b\r\n", "return v", "*2\r\n+a\r\n+b\r\n"}, // a RESP2 client receives the map as a flat array
		{"", "return {v == nil}", "*1\r\n:1\r\n"},
	} {
		if got := run(t, r, "redis.setresp(3) local v = redis.call('x') "+c.text, c.reply); got != c.want {
			t.Errorf("reply %q, script %s: got %q, want %q", c.reply, c.text, got, c.want)
		}
	}
}

// TestRunsAreIsolated checks that a script cannot leave state behind for later scripts, whether in globals, libraries,
// cjson settings or the random seed.
func TestRunsAreIsolated(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	for _, text := range []string{
		"KEYS.x = 1 ARGV.x = 1", "string.x = 1", "rawset(string, 'x', 1)", "getmetatable('').x = 1",
		"setmetatable(string, {})", "table.insert(cjson, 1)", "table.sort(redis)", "redis.setresp(3)",
		"cjson.encode_max_depth(1) cjson.decode_max_depth(1) cjson.encode_invalid_numbers(true)", "math.randomseed(1)",
		"coroutine.wrap(function() coroutine.yield() end)()", "table.remove(redis)", "rawset(_G, 'KEYS', 1)",
		"cjson.null.x = 1", "local f = string.rep string.rep = nil", "for k in pairs(_G) do rawset(_G, k, nil) end",
	} {
		run(t, r, "pcall(function() "+text+" end)", "")
	}
	const want = "$9\r\nok 1000 2\r\n"
	if got := run(t, r, `local s, n = 'ok ' .. cjson.encode_max_depth(), 0
		for _ in pairs(getmetatable('')) do n = n + 1 end
		assert(KEYS.x == nil and ARGV.x == nil and string.x == nil and n == 1 and getmetatable(string) == nil)
		assert(not pcall(cjson.encode, 0/0) and string.rep('a', 2) == 'aa' and type(redis.call) == 'function')
		return s .. ' ' .. #cjson.encode({})`, ""); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	const random = "return math.random() .. ''"
	if one, other := run(t, r, random, ""), run(t, r, random, ""); one == other {
		t.Errorf("two runs both returned the random number %q, want different numbers", one)
	}
}

// TestConcurrentRuns checks that scripts return correct results when they run concurrently and share libraries and
// compiled code.
func TestConcurrentRuns(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := script.New("7.0.15", 256<<20)
		var all sync.WaitGroup
		for i := range 16 {
			all.Go(func() {
				for j := range 50 {
					text := fmt.Sprintf(`local n = 0
					for k, v in pairs(string) do n = n + 1 end
					local c = coroutine.wrap(function(a) coroutine.yield(a) end)
					return {c(%d), redis.call('x'), ('%%d'):format(5), cjson.encode({n > 10})}`, j%10)
					want := fmt.Sprintf("*4\r\n:%d\r\n:%d\r\n$1\r\n5\r\n$6\r\n[true]\r\n", j%10, i)
					if got := run(t, r, text, fmt.Sprintf(":%d\r\n", i)); got != want {
						t.Errorf("got %q, want %q", got, want)
					}
				}
			})
		}
		all.Wait()
	})
}

// TestBounds checks that the step and memory limits also cover the encoding of a script's reply and the libraries that
// Redis adds, such as cjson.
func TestBounds(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	r.SetLimits(lua.Limits{Steps: 100_000, Memory: 4 << 20})
	// sparse is Lua code that builds a table t with one value and 29,999 empty slots.
	const sparse = "local all, t = {}, {} for i = 1, 3e4 do t[i] = 1 end for i = 1, 3e4 - 1 do t[i] = nil end "
	for _, text := range []string{
		"local t = {('x'):rep(1e6)} for i = 1, 20 do t = {t, t} end return t",
		"local t = {} for i = 1, 20 do t = {map = {[t] = t, a = t, b = t}} end return t",
		"local x, t = ('x'):rep(1e6), {} for i = 1, 1e5 do t[i] = x end return t",
		"local t = {} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
		"local t = {} for i = 1, 40 do t = {t, t, t, t, t, t, t, t, t, t} end return cmsgpack.pack(t)",
		"local x, t = ('x'):rep(1e6), {} for i = 1, 1e5 do t[i] = x end return cjson.encode(t)",
		"cjson.encode_sparse_array(false, 0) return cjson.encode({[2^31-1] = 1})",
		"local s = '[' .. ('1,'):rep(1e6) .. '1]' while true do cjson.decode(s) end",
		"while true do pcall(cjson.decode, ('['):rep(1e4)) end",
		"return struct.pack(('c1000000000'):rep(10))",
		"local f = ('x'):rep(1e6) while true do struct.size(f) end",
		"while true do redis.sha1hex(('x'):rep(1e5)) end", "while true do redis.call('ping') end",
		"while true do redis.pcall('ping') end", "local t = {} while true do t[#t+1] = redis.call('big') end",
		"while true do pcall(redis.call, 'ping') end", "while true do cjson.new() end",
		"local t = {} for i = 1, 7000 do t[i] = ('x'):rep(1e4) end while true do redis.call(unpack(t)) end",
		"local s = (' '):rep(1e6) .. 1 while true do cjson.decode(s) end",
		"local s = 'i' .. ('0'):rep(1e6) .. 4 while true do struct.size(s) end",
		sparse + "for i = 1, 1e4 do all[i] = {map = t} end return all",
		sparse + "cjson.encode_sparse_array(true) for i = 1, 1e4 do all[i] = t end return cjson.encode(all)",
		sparse + "for i = 1, 1e4 do all[i] = t end return cmsgpack.pack(all)",
	} {
		s, err := r.CompileScript([]byte(text))
		testutil.OK(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		big := "$100000\r\n" + strings.Repeat("x", 100_000) + "\r\n"
		reply, err := r.Run(ctx, s, &script.Call{Do: func(args [][]byte, _ bool) ([]byte, error) {
			if string(args[0]) == "big" {
				return []byte(big), nil
			}
			return []byte("+PONG\r\n"), nil
		}}, nil)
		cancel()
		if !errors.Is(err, lua.ErrSteps) && !errors.Is(err, lua.ErrMemory) {
			t.Errorf("%s: got %.100q, %v; want ErrSteps or ErrMemory", text, reply, err)
		}
	}
}

// TestReserve checks that a script calls Call.Reserve before a large allocation, and cannot catch the error if the
// reservation is refused.
func TestReserve(t *testing.T) {
	r, refused := script.New("7.0.15", 16<<20), errors.New("refused")
	for text, want := range map[string]error{
		"return pcall(string.rep, 'x', 7e6)": refused,
		"return #('x'):rep(1e5)":             nil,
	} {
		s, err := r.CompileScript([]byte(text))
		testutil.OK(t, err)
		_, err = r.Run(t.Context(), s, &script.Call{Reserve: func(int) error { return refused }}, nil)
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
}

// TestDeepNesting checks that extremely nested or oversized JSON and MessagePack values raise catchable Lua errors, and
// that a cyclic return value produces an error reply.
func TestDeepNesting(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	for _, text := range []string{
		"cjson.decode_max_depth(2^31-1) return pcall(cjson.decode, ('['):rep(1e6))",
		"cjson.encode_max_depth(2^31-1) local t = {} t[1] = t return pcall(cjson.encode, t)",
		"return pcall(cmsgpack.unpack, ('\\145'):rep(1e6))",
		"return pcall(cmsgpack.unpack, '\\221\\255\\255\\255\\255')",
		"return pcall(cmsgpack.unpack, '\\219\\255\\255\\255\\255')",
		"return pcall(struct.size, 'c4294967297')",
	} {
		if got := run(t, r, "local function f() "+text+" end return {not f()}", ""); got != "*1\r\n:1\r\n" {
			t.Errorf("%s: got %q, want pcall to fail", text, got)
		}
	}
	got := run(t, r, "local a = {} local b = {a} a[1] = b return a", "")
	if !strings.HasPrefix(got, "*1\r\n*1\r\n") || !strings.HasSuffix(got, "*1\r\n-ERR reached lua stack limit\r\n") {
		t.Errorf("cyclic table: got %.100q, want nested arrays that end in a stack limit error", got)
	}
}

func emptyReply([][]byte, bool) ([]byte, error) { return nil, nil }

// TestKilled checks that Kill and a context timeout both stop an endless script, even if the script catches errors.
func TestKilled(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	if r.Kill(false) {
		t.Error("Kill returned true with no script running, want false")
	}
	for _, text := range []string{"while true do redis.call('x') end", "while true do pcall(redis.call, 'x') end",
		"while true do pcall(function() while true do redis.call('x') end end) end"} {
		s, err := r.CompileScript([]byte(text))
		testutil.OK(t, err)
		_, err = r.Run(t.Context(), s, &script.Call{Do: func([][]byte, bool) ([]byte, error) {
			r.Kill(false)
			return nil, nil
		}}, nil)
		if !errors.Is(err, script.ErrKilled) {
			t.Errorf("%s: got %v, want ErrKilled", text, err)
		}
		_, err = r.Run(t.Context(), s, &script.Call{Do: emptyReply, MaxRunTime: 10 * time.Millisecond}, nil)
		if !errors.Is(err, script.ErrTime) {
			t.Errorf("%s: got %v, want ErrTime", text, err)
		}
	}
}

// TestCommandFails checks that an error from Call.Do aborts the script, even if the script catches errors.
func TestCommandFails(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	s, err := r.CompileScript([]byte("while true do pcall(redis.call, 'x') redis.pcall('x') end"))
	testutil.OK(t, err)
	why := errors.New("store unavailable")
	_, err = r.Run(t.Context(), s, &script.Call{Do: func([][]byte, bool) ([]byte, error) { return nil, why }}, nil)
	if err != why {
		t.Errorf("got error %v, want %v", err, why)
	}
}

// TestFlags checks that Load parses the flags in a script's shebang line, and rejects invalid scripts with the expected
// messages.
func TestFlags(t *testing.T) {
	r := script.New("7.0.15", 256<<20)
	for text, want := range map[string]any{
		"return 1":                                      script.Flags(0),
		"#!lua\nreturn 1":                               script.Declared,
		"#!lua flags=\nreturn 1":                        script.Declared,
		"#!lua flags=no-writes\nreturn 1":               script.Declared | script.NoWrites,
		"#!lua flags=no-writes,allow-stale\n\rreturn 1": script.Declared | script.NoWrites | script.AllowStale,
		"#!lua flags=allow-oom,what?\nreturn 1":         "Unexpected flag in script shebang: what?",
		"#!lua badger=data\nreturn 1":                   "Unknown lua shebang option: badger=data",
		"#!not-lua\nreturn 1":                           "Unexpected engine in script shebang: #!not-lua",
		"#!lua":                                         "Invalid script shebang",
		"#!lua\nreturn (": "Error compiling script (new function): " +
			"user_script:2: unexpected symbol near '<eof>'",
		"return '" + strings.Repeat("x", 64<<10) + "'": "a script has up to 65536 bytes here",
	} {
		s, err := r.CompileScript([]byte(text))
		switch {
		case err != nil && err.Error() != want:
			t.Errorf("%.50q: got %v, want %v", text, err, want)
		case err == nil && s.Flags != want:
			t.Errorf("%.50q: got %v, want %v", text, s.Flags, want)
		}
	}
}

// BenchmarkLimiter measures a typical rate limiter script. Its commands receive a fixed reply, so no store is involved.
func BenchmarkLimiter(b *testing.B) {
	r := script.New("7.0.15", 256<<20)
	s, err := r.CompileScript([]byte(`local c = redis.call('INCR', KEYS[1])
		if tonumber(c) == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
		return c`))
	testutil.OK(b, err)
	b.ReportAllocs()
	one := []byte(":1\r\n")
	answered := func([][]byte, bool) ([]byte, error) { return one, nil }
	call := &script.Call{Keys: words("limit:42"), Args: words("60000"), Do: answered}
	var reply []byte
	for b.Loop() {
		if reply, err = r.Run(b.Context(), s, call, reply[:0]); err != nil {
			b.Fatal(err)
		}
	}
}
