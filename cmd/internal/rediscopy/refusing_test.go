package rediscopy

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A restriction returns the NOPERM error with which a server refuses the command args, or "" if it allows the command.
type restriction func(args []string) string

// forbidCommands returns a restriction that refuses the named commands.
func forbidCommands(names ...string) restriction {
	return func(args []string) string {
		if !slices.Contains(names, args[0]) {
			return ""
		}
		return "NOPERM this user has no permissions to run the '" + strings.ToLower(args[0]) + "' command"
	}
}

// forbidKeys returns a restriction that refuses the commands whose first argument contains part.
func forbidKeys(part string) restriction {
	return func(args []string) string {
		if len(args) < 2 || !strings.Contains(args[1], part) {
			return ""
		}
		return "NOPERM this user has no permissions to access one of the keys used as arguments"
	}
}

// restricted returns a connection to the server of c that behaves like that of a restricted user. It replaces each
// refused command with a script that returns the error.
func restricted(c *Conn, r restriction) *Conn {
	return replacingCommands(c, func(args []string) []string {
		if refusal := r(args); refusal != "" {
			return []string{"EVAL", "return redis.error_reply(ARGV[1])", "0", refusal}
		}
		return args
	})
}

// replacingCommands returns a connection to the server of c that sends the result of replace instead of each command.
func replacingCommands(c *Conn, replace func(args []string) []string) *Conn {
	rewrite := func(requests []byte) (rewritten []byte) {
		for len(requests) > 0 {
			var args []string
			args, requests = cutCommand(requests)
			rewritten = append(rewritten, fronttest.Command(replace(args)...)...)
		}
		return rewritten
	}
	return NewConn(rewritingLink{c.nc, rewrite}, c.name, testutil.Timeout)
}

// cutCommand decodes the first of the complete commands in requests.
func cutCommand(requests []byte) (args []string, rest []byte) {
	count, rest := cutLength(requests)
	for range count {
		var size int
		size, rest = cutLength(rest)
		args = append(args, string(rest[:size]))
		rest = rest[size+len("\r\n"):]
	}
	return args, rest
}

// cutLength decodes a header such as "*3" or "$5".
func cutLength(b []byte) (n int, rest []byte) {
	header, rest, _ := bytes.Cut(b, []byte("\r\n"))
	n, _ = strconv.Atoi(string(header[1:]))
	return n, rest
}
