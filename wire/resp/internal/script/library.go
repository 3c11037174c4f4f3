package script

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// A Library is a Redis function library: Lua source code that registers named functions, which clients call with FCALL.
type Library struct {
	Name      string
	Text      string      // source code as passed to FUNCTION LOAD
	Functions []*Function // sorted by name

	program *lua.Program
}

// A Function is a Redis function that a [Library] has registered.
type Function struct {
	Name        string
	Description *string // nil if the function has no description
	Flags       Flags

	library *Library
	// callback is the Lua function that was passed to redis.register_function. It is valid only until the Lua run that
	// registered it has finished.
	callback lua.Value
}

// loadTimeout is the maximum time that a library may take to register its functions.
const loadTimeout = 500 * time.Millisecond

// newLibraryEnvironments returns the two Lua environments for Redis function libraries. The first is for FUNCTION LOAD,
// and offers little more than redis.register_function and redis.log. The second is for FCALL, and offers all Lua
// libraries.
func newLibraryEnvironments(version string) (loading, calling *lua.Environment) {
	redis := redisLibrary(version)
	few := lua.NewLibrary(map[string]lua.Native{"register_function": registerFunction})
	redis.Each(func(name, v lua.Value) bool {
		if s := name.(string); s == "log" || strings.HasPrefix(s, "LOG_") || strings.HasPrefix(s, "REDIS_") {
			few.Set(name, v)
		}
		return true
	})
	redis.Set("register_function", few.Get("register_function"))
	return lua.NewStrictEnvironment(map[string]lua.Value{"redis": few, "server": few}),
		lua.NewEnvironment(libraries(redis))
}

// NewLibrary parses the shebang line of a library's source, such as "#!lua name=mylib". Call [Runner.Compile] to
// compile the returned library.
func NewLibrary(text string) (*Library, error) {
	if len(text) > lua.MaxText {
		return nil, limitError(fmt.Sprintf("a library has up to %d bytes here", lua.MaxText))
	}
	if !strings.HasPrefix(text, "#!") {
		return nil, refusal("Missing library metadata")
	}
	line, _, found := strings.Cut(text, "\n")
	words := strings.Fields(line)
	if !found {
		return nil, refusal("Invalid library metadata")
	}
	l, named := &Library{Text: text}, false
	for _, word := range words[1:] {
		switch isName := len(word) >= 5 && strings.EqualFold(word[:5], "name="); {
		case !isName:
			return nil, refusal("Invalid metadata value given: %s", word)
		case named:
			return nil, refusal("Invalid metadata value, name argument was given multiple times")
		}
		l.Name, named = unquote(word[5:]), true
	}
	switch {
	case !named:
		return nil, refusal("Library name was not given")
	case !isName(l.Name):
		return nil, errName
	case !strings.EqualFold(words[0], "#!lua"):
		return nil, refusal("Engine '%s' not found", words[0][2:])
	}
	return l, nil
}

func unquote(s string) string {
	n := len(s)
	startsWithQuote := n > 1 && (s[0] == '"' || s[0] == '\'')
	if startsWithQuote && s[n-1] == s[0] {
		return s[1 : n-1]
	}
	return s
}

const errName = Refusal("Library names can only contain letters, numbers, or underscores(_) and must be at least one " +
	"character long")

func isName(s string) bool {
	return s != "" && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == ""
}

// Compile compiles the library l and runs its top-level code once to fill in l.Functions. It calls reserve to reserve
// memory, as described at Call.Reserve.
func (r *Runner) Compile(ctx context.Context, l *Library, reserve func(bytes int) error) error {
	const name = "user_function"
	text := l.Text[strings.IndexByte(l.Text, '\n'):] // keep the newline, so that line numbers stay correct
	program, err := r.loading.Compile(name, text)
	if err == nil {
		l.program, err = r.calling.Compile(name, text)
	}
	if err != nil {
		return refusal("Error compiling function: %v", err)
	}
	host := &run{Call: &Call{Reserve: reserve, MaxRunTime: loadTimeout}, registering: true}
	err = r.execute(ctx, program, host, func(*lua.Thread, lua.Value) {})
	var thrown *lua.Error
	switch {
	case errors.As(err, &thrown):
		return refusal("Error registering functions: %s", errorText(thrown))
	case errors.Is(err, ErrTime), errors.Is(err, lua.ErrSteps):
		return refusal("Error registering functions: ERR FUNCTION LOAD timeout")
	case err != nil:
		return fmt.Errorf("%w%w", Refusal("Error registering functions: "), err)
	case len(host.functions) == 0:
		return refusal("No functions registered")
	}
	for _, f := range host.functions {
		f.library, f.callback = l, nil
	}
	slices.SortFunc(host.functions, func(a, b *Function) int { return strings.Compare(a.Name, b.Name) })
	l.Functions = host.functions
	return nil
}

// CallFunction is like [Runner.Run], but calls the library function f. It first reruns the library's top-level code, so
// that no state carries over from earlier calls.
func (r *Runner) CallFunction(ctx context.Context, f *Function, c *Call, dst []byte) ([]byte, error) {
	host := &run{Call: c, registering: true}
	err := r.execute(ctx, f.library.program, host, func(t *lua.Thread, _ lua.Value) {
		i := slices.IndexFunc(host.functions, func(one *Function) bool { return one.Name == f.Name })
		if i < 0 {
			t.Throw("the function was not registered this time")
		}
		host.registering = false
		result := t.Call1(host.functions[i].callback, stringList(c.Keys), stringList(c.Args))
		t.Keep(result)
		dst = host.appendReply(t, result, dst)
	})
	return appendUncaughtError(dst, err, f.Name, "@user_function")
}

// registerFunction implements redis.register_function.
func registerFunction(t *lua.Thread, args []lua.Value) []lua.Value {
	host := t.Host.(*run)
	if !host.registering {
		t.Fail("attempt to call field 'register_function' (a nil value)")
	}
	f := &Function{Flags: Declared}
	switch len(args) {
	case 1:
		f.readNamedArgs(t, args[0])
	case 2:
		name, is := lua.ToString(args[0])
		if !is {
			fail(t, "first argument to redis.register_function must be a string")
		}
		if lua.TypeName(args[1]) != "function" {
			fail(t, "second argument to redis.register_function must be a function")
		}
		f.Name, f.callback = name, args[1]
	default:
		fail(t, "wrong number of arguments to redis.register_function")
	}
	switch {
	case !isName(f.Name):
		fail(t, string(errName))
	case slices.ContainsFunc(host.functions, func(one *Function) bool { return one.Name == f.Name }):
		fail(t, "Function already exists in the library")
	}
	t.Keep(t.NewTable(f.Name, f.callback))
	if f.Description != nil {
		t.Keep(*f.Description)
	}
	host.functions = append(host.functions, f)
	return nil
}

// readNamedArgs fills in f from the table argument of redis.register_function{function_name=..., callback=...}.
func (f *Function) readNamedArgs(t *lua.Thread, arg lua.Value) {
	table, is := arg.(*lua.Table)
	if !is {
		fail(t, "calling redis.register_function with a single argument is only applicable to Lua table "+
			"(representing named arguments).")
	}
	hasName := false
	text := func(name string, v lua.Value) string {
		s, is := lua.ToString(v)
		if !is {
			fail(t, name+" argument given to redis.register_function must be a string")
		}
		return s
	}
	table.Each(func(k, v lua.Value) bool {
		key, is := lua.ToString(k)
		if !is {
			fail(t, "named argument key given to redis.register_function is not a string")
		}
		switch strings.ToLower(key) {
		case "function_name":
			f.Name, hasName = text("function_name", v), true
		case "description":
			s := text("description", v)
			f.Description = &s
		case "callback":
			f.callback = v
			if lua.TypeName(v) != "function" {
				fail(t, "callback argument given to redis.register_function must be a function")
			}
		case "flags":
			f.Flags = readFunctionFlags(t, v)
		default:
			fail(t, "unknown argument given to redis.register_function")
		}
		return true
	})
	switch {
	case !hasName:
		fail(t, "redis.register_function must get a function name argument")
	case f.callback == nil:
		fail(t, "redis.register_function must get a callback argument")
	}
}

func readFunctionFlags(t *lua.Thread, v lua.Value) Flags {
	table, is := v.(*lua.Table)
	if !is {
		fail(t, "flags argument to redis.register_function must be a table representing function flags")
	}
	flags := Declared
	for i := 1; table.Get(float64(i)) != nil; i++ {
		name, _ := lua.ToString(table.Get(float64(i)))
		flag, known := flagNames[strings.ToLower(name)]
		if !known {
			fail(t, "unknown flag given")
		}
		flags |= flag
	}
	return flags
}

// Names returns the names of the flags that are set in f, in the order in which Redis lists them.
func (f Flags) Names() (all []string) {
	for _, name := range []string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"} {
		if f&flagNames[name] != 0 {
			all = append(all, name)
		}
	}
	return all
}

// Library returns the library that registered f.
func (f *Function) Library() *Library { return f.library }
