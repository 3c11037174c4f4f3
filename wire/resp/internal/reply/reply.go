// Package reply encodes Redis replies in RESP2 and RESP3. It also holds the error replies and error codes that the
// server and the data commands share.
package reply

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/data/dblimit"
)

// A Static is a complete, RESP-encoded reply that can be sent to the client as it is.
type Static string

// AppendAnswer appends the reply to dst, which lets package serve send a Static.
func (w Static) AppendAnswer(dst []byte) []byte { return append(dst, w...) }

// Error returns the encoded reply. It lets a handler reject a command by returning a Static as an error; the
// client then receives only that reply.
func (w Static) Error() string { return string(w) }

// These replies are shared by several commands. They use Redis's wording where Redis has an equivalent. The others
// are refusals, whose error codes are explained in refusal.go.
const (
	OK            = Static("+OK\r\n")
	Zero          = Static(":0\r\n")
	One           = Static(":1\r\n")
	SyntaxError   = Static("-ERR syntax error\r\n")
	NotInteger    = Static("-ERR value is not an integer or out of range\r\n")
	ValueTooLarge = Static("-LIMIT string exceeds maximum allowed size (proto-max-bulk-len)\r\n")
	KeyNotYet     = Static("-NOTYET a key has from 1 to 250 bytes while " + NotYetCauses + "\r\n")
	NoFlush       = Static("-FORBIDDEN this server does not let clients delete everything; to allow FLUSHDB, " +
		"run: dc_admin limit DB -allow-flush" + dblimit.MemoryFlushRemedy + "\r\n")
	NoFlushAll = Static("-FORBIDDEN this server does not let clients delete everything; " + FlushAllRemedy + "\r\n")

	TooLarge        = Static("-LIMIT the answer would be too large: ask for fewer keys at a time\r\n")
	OverMemoryLimit = Static("-LIMIT this command needs more memory than the server's -memory-limit allows\r\n")
	CorruptValue    = Static("-DAMAGED this value is damaged, or a later version stored it\r\n")
	SlowPattern     = Static("-LIMIT it takes too long to look for this pattern\r\n")
)

// AppendBulk appends s as a bulk string.
func AppendBulk[T string | []byte](dst []byte, s T) []byte {
	dst = AppendHeader(dst, '$', len(s))
	return append(append(dst, s...), "\r\n"...)
}

// AppendHeader appends a RESP line that consists of the type byte kind and the number n. Depending on kind, n is a
// length or an integer reply.
func AppendHeader[T int | int64](dst []byte, kind byte, n T) []byte {
	if n >= 0 && n < 100 { // fast path for the common case of one or two digits
		if n < 10 {
			return append(dst, kind, '0'+byte(n), '\r', '\n')
		}
		return append(dst, kind, '0'+byte(n/10), '0'+byte(n%10), '\r', '\n')
	}
	return append(strconv.AppendInt(append(dst, kind), int64(n), 10), "\r\n"...)
}

// A Dialect is the protocol version, RESP2 or RESP3, that a client has chosen.
type Dialect struct{ RESP3 bool }

// Protocol returns the version number, 2 or 3.
func (d Dialect) Protocol() int64 {
	if d.RESP3 {
		return 3
	}
	return 2
}

// AppendNull appends a null, which is the reply for a missing value.
func (d Dialect) AppendNull(dst []byte) []byte {
	if d.RESP3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "$-1\r\n"...)
}

// AppendNullArray appends a null array, which is the reply to an aborted EXEC or to a blocking command that timed out.
func (d Dialect) AppendNullArray(dst []byte) []byte {
	if d.RESP3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "*-1\r\n"...)
}

// AppendMap appends the header of a map with n entries. RESP2 has no maps, so RESP2 clients get an array of alternating
// keys and values.
func (d Dialect) AppendMap(dst []byte, n int) []byte {
	if d.RESP3 {
		return AppendHeader(dst, '%', n)
	}
	return AppendHeader(dst, '*', 2*n)
}

// AppendVerbatim appends human-readable text as a RESP3 verbatim string, or as a bulk string for RESP2 clients.
func (d Dialect) AppendVerbatim(dst []byte, s string) []byte {
	if d.RESP3 {
		dst = AppendHeader(dst, '=', len(s)+len("txt:"))
		return append(append(append(dst, "txt:"...), s...), "\r\n"...)
	}
	return AppendBulk(dst, s)
}

// Error returns an error reply with the code ERR. The text may contain client input: line breaks are replaced with
// spaces.
func Error(text string) Static { return CodedError("ERR", text) }

// CodedError returns an error reply that starts with code, such as NOPERM, which clients use to classify the error.
// Line breaks in text are replaced with spaces.
func CodedError(code, text string) Static {
	return Static("-" + code + " " + strings.NewReplacer("\r", " ", "\n", " ").Replace(text) + "\r\n")
}

// WrongArity returns the error reply for a call of the named command with the wrong number of arguments.
func WrongArity(name string) Static {
	return Static("-ERR wrong number of arguments for '" + name + "' command\r\n")
}

// BadSubcommand returns the error reply for a subcommand with invalid arguments.
func BadSubcommand(args [][]byte) Static {
	return Error(fmt.Sprintf("unknown subcommand or wrong number of arguments for '%.128s'. Try %s HELP.",
		args[1], strings.ToUpper(string(args[0]))))
}
