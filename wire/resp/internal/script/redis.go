package script

import (
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire/resp/internal/lua"
)

// redisLibrary returns the Lua table redis, which holds redis.call and related functions. These functions report an
// error as a table whose err field holds the message, which is also how scripts return errors.
func redisLibrary(version string) *lua.Table {
	lib := lua.NewLibrary(map[string]lua.Native{
		"call": func(t *lua.Thread, args []lua.Value) []lua.Value {
			v, failed := command(t, args)
			if failed {
				t.Throw(v)
			}
			return t.Return(v)
		},
		"pcall": func(t *lua.Thread, args []lua.Value) []lua.Value {
			v, _ := command(t, args)
			return t.Return(v)
		},
		"error_reply": func(t *lua.Thread, args []lua.Value) []lua.Value {
			text, is := soleArg(args).(string)
			if !is {
				return t.Return(errorTable(t, "wrong number or type of arguments"))
			}
			return t.Return(errorTable(t, "-"+strings.TrimPrefix(text, "-")))
		},
		"status_reply": func(t *lua.Thread, args []lua.Value) []lua.Value {
			text, is := soleArg(args).(string)
			if !is {
				return t.Return(errorTable(t, "wrong number or type of arguments"))
			}
			return t.Return(tagged(t, "ok", text))
		},
		"sha1hex": func(t *lua.Thread, args []lua.Value) []lua.Value {
			if len(args) != 1 {
				fail(t, "wrong number of arguments")
			}
			s, _ := lua.ToString(args[0])
			t.Charge(2 * len(s))
			return t.Return(t.String(Sum([]byte(s))))
		},
		"log": discardLog,
		"setresp": func(t *lua.Thread, args []lua.Value) []lua.Value {
			if len(args) != 1 {
				fail(t, "redis.setresp() requires one argument.")
			}
			v, _ := lua.ToNumber(args[0])
			if v != 2 && v != 3 {
				fail(t, "RESP version must be 2 or 3.")
			}
			t.Host.(*run).resp3 = v == 3
			return nil
		},
		"set_repl": func(t *lua.Thread, args []lua.Value) []lua.Value {
			if len(args) != 1 {
				fail(t, "redis.set_repl() requires two arguments.")
			}
			if v, _ := lua.ToNumber(args[0]); int(v)&^3 != 0 {
				fail(t, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
			}
			return nil
		},
		"acl_check_cmd": func(t *lua.Thread, args []lua.Value) []lua.Value {
			words, problem := commandWords(t, args)
			if problem != "" {
				fail(t, problem)
			}
			may, known := true, true
			if ask := t.Host.(*run).Permitted; ask != nil {
				may, known = ask(words)
			}
			if !known {
				fail(t, "Invalid command passed to redis.acl_check_cmd()")
			}
			return t.Return(may)
		},
		"replicate_commands": func(t *lua.Thread, _ []lua.Value) []lua.Value { return t.Return(true) },
		"breakpoint":         func(t *lua.Thread, _ []lua.Value) []lua.Value { return t.Return(false) },
		"debug":              func(*lua.Thread, []lua.Value) []lua.Value { return nil },
	})
	for name, n := range map[string]float64{"LOG_DEBUG": 0, "LOG_VERBOSE": 1, "LOG_NOTICE": 2, "LOG_WARNING": 3,
		"REPL_NONE": 0, "REPL_AOF": 1, "REPL_SLAVE": 2, "REPL_REPLICA": 2, "REPL_ALL": 3} {
		lib.Set(name, n)
	}
	lib.Set("REDIS_VERSION", version)
	number := 0
	for part := range strings.SplitSeq(version, ".") {
		n, _ := strconv.Atoi(part)
		number = number<<8 | n
	}
	lib.Set("REDIS_VERSION_NUM", float64(number))
	return lib
}

func soleArg(args []lua.Value) lua.Value {
	if len(args) != 1 {
		return nil
	}
	return args[0]
}

// discardLog implements redis.log. It validates the arguments but logs nothing, because messages from scripts may
// contain secrets and do not belong in the server's log.
func discardLog(t *lua.Thread, args []lua.Value) []lua.Value {
	if len(args) < 2 {
		fail(t, "redis.log() requires two arguments or more.")
	}
	level, is := lua.ToNumber(args[0])
	if !is {
		fail(t, "First argument must be a number (log level).")
	}
	if level < 0 || level > 3 {
		fail(t, "Invalid debug level.")
	}
	return nil
}

// command executes a Redis command for redis.call or redis.pcall. It returns the reply as a Lua value, and reports
// whether the reply is an error.
func command(t *lua.Thread, args []lua.Value) (v lua.Value, failed bool) {
	words, problem := commandWords(t, args)
	if problem != "" {
		return errorTable(t, problem), true
	}
	t.Spend(10)
	reply, err := t.Host.(*run).do(words)
	if err != nil {
		t.Abort(err)
	}
	p := replyParser{t: t, rest: reply}
	failed = len(reply) > 0 && reply[0] == '-'
	return p.value(), failed
}

// commandWords converts Lua strings and numbers to the arguments of a Redis command. If args is invalid, problem is the
// error message.
func commandWords(t *lua.Thread, args []lua.Value) (words [][]byte, problem string) {
	if len(args) == 0 {
		return nil, "Please specify at least one argument for this redis lib call"
	}
	size := 0
	for _, arg := range args {
		size += 24
		switch arg := arg.(type) {
		case string:
			size += len(arg)
		case float64:
			size += 24
		default:
			return nil, "Lua redis lib command arguments must be strings or integers"
		}
	}
	t.Charge(size)
	// Short commands share one buffer among their arguments. Long commands do not, because the store may retain one
	// argument, which would then keep the memory of all the others in use.
	const maxShared = 512
	var all []byte
	if size <= maxShared {
		all = make([]byte, 0, size)
	}
	words = make([][]byte, len(args))
	for i, arg := range args {
		if size > maxShared {
			all = nil
		}
		from := len(all)
		if s, is := arg.(string); is {
			all = append(all, s...)
		} else {
			all = appendNumber(all, arg.(float64))
		}
		if words[i] = all[from:len(all):len(all)]; words[i] == nil {
			words[i] = []byte{}
		}
	}
	return words, ""
}

// appendNumber appends f to dst with full precision, as C's %.17g does.
func appendNumber(dst []byte, f float64) []byte {
	if i := int64(f); float64(i) == f && i > -1e17 && i < 1e17 {
		return strconv.AppendInt(dst, i, 10)
	}
	return append(dst, lua.FormatG(f, 17)...)
}

// fail raises a Lua error in the form that the redis library uses: a table whose err field holds the message.
func fail(t *lua.Thread, text string) { t.Throw(errorTable(t, text)) }

// errorTable returns a Lua table whose err field holds text. If text is a RESP error line of the form "-CODE message",
// its code is kept. Otherwise the code ERR is added.
func errorTable(t *lua.Thread, text string) *lua.Table {
	if reply, is := strings.CutPrefix(text, "-"); is && strings.Contains(reply, " ") {
		text = reply
	} else {
		text = "ERR " + reply
	}
	return tagged(t, "err", strings.TrimRight(text, "\r\n"))
}

// tagged returns a Lua table with one field, which has the given name and the value v. Scripts use such tables for RESP
// types that Lua lacks, such as {ok="PONG"}.
func tagged(t *lua.Thread, name string, v lua.Value) *lua.Table {
	if s, is := v.(string); is {
		v = t.Substring(s)
	}
	table := t.NewTable()
	t.SetField(table, name, v)
	return table
}
