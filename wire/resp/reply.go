package resp

import (
	"fmt"
	"strconv"
	"strings"
)

// A staticReply is a complete, RESP-encoded reply that can be sent to the client as it is.
type staticReply string

// AppendAnswer appends the reply to dst, which lets package serve send a staticReply.
func (w staticReply) AppendAnswer(dst []byte) []byte { return append(dst, w...) }

// Error returns the encoded reply. It lets a handler reject a command by returning a staticReply as an error; the
// client then receives only that reply.
func (w staticReply) Error() string { return string(w) }

// These replies are shared by several commands. They use Redis's wording where Redis has an equivalent. The others
// are refusals, whose error codes are explained in refusal.go.
const (
	ok          = staticReply("+OK\r\n")
	zero        = staticReply(":0\r\n")
	one         = staticReply(":1\r\n")
	syntaxError = staticReply("-ERR syntax error\r\n")
	notInteger  = staticReply("-ERR value is not an integer or out of range\r\n")
	tooLarge    = staticReply("-LIMIT string exceeds maximum allowed size (proto-max-bulk-len)\r\n")
	keyNotYet   = staticReply("-NOTYET a key has from 1 to 250 bytes while " + notYetCauses + "\r\n")
	noFlush     = staticReply("-FORBIDDEN this server does not let clients delete everything\r\n")

	replyTooLarge   = staticReply("-LIMIT the answer would be too large: ask for fewer keys at a time\r\n")
	overMemoryLimit = staticReply("-LIMIT this command needs more memory than the server's -memory-limit allows\r\n")
	corruptValue    = staticReply("-DAMAGED this value is damaged, or a later version stored it\r\n")
	slowPattern     = staticReply("-LIMIT it takes too long to look for this pattern\r\n")
)

func appendBulk[T string | []byte](dst []byte, s T) []byte {
	dst = appendHeader(dst, '$', len(s))
	return append(append(dst, s...), "\r\n"...)
}

// appendHeader appends a RESP line that consists of the type byte kind and the number n. Depending on kind, n is a
// length or an integer reply.
func appendHeader[T int | int64](dst []byte, kind byte, n T) []byte {
	if n >= 0 && n < 100 { // fast path for the common case of one or two digits
		if n < 10 {
			return append(dst, kind, '0'+byte(n), '\r', '\n')
		}
		return append(dst, kind, '0'+byte(n/10), '0'+byte(n%10), '\r', '\n')
	}
	return append(strconv.AppendInt(append(dst, kind), int64(n), 10), "\r\n"...)
}

// A dialect is the protocol version, RESP2 or RESP3, that a client has chosen.
type dialect struct{ resp3 bool }

func (d dialect) protocol() int64 {
	if d.resp3 {
		return 3
	}
	return 2
}

func (d dialect) appendNull(dst []byte) []byte {
	if d.resp3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "$-1\r\n"...)
}

// appendNullArray appends a null array, which is the reply to an aborted EXEC or to a blocking command that timed out.
func (d dialect) appendNullArray(dst []byte) []byte {
	if d.resp3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "*-1\r\n"...)
}

// appendMap appends the header of a map with n entries. RESP2 has no maps, so RESP2 clients get an array of alternating
// keys and values.
func (d dialect) appendMap(dst []byte, n int) []byte {
	if d.resp3 {
		return appendHeader(dst, '%', n)
	}
	return appendHeader(dst, '*', 2*n)
}

// appendVerbatim appends human-readable text as a RESP3 verbatim string, or as a bulk string for RESP2 clients.
func (d dialect) appendVerbatim(dst []byte, s string) []byte {
	if d.resp3 {
		dst = appendHeader(dst, '=', len(s)+len("txt:"))
		return append(append(append(dst, "txt:"...), s...), "\r\n"...)
	}
	return appendBulk(dst, s)
}

// errorReply returns an error reply with the code ERR. The text may contain client input: line breaks are replaced with
// spaces.
func errorReply(text string) staticReply { return codedError("ERR", text) }

// codedError returns an error reply that starts with code, such as NOPERM, which clients use to classify the error.
// Line breaks in text are replaced with spaces.
func codedError(code, text string) staticReply {
	return staticReply("-" + code + " " + strings.NewReplacer("\r", " ", "\n", " ").Replace(text) + "\r\n")
}

func wrongArity(name string) staticReply {
	return staticReply("-ERR wrong number of arguments for '" + name + "' command\r\n")
}

// badSubcommand returns the error reply for a subcommand with invalid arguments.
func badSubcommand(args [][]byte) staticReply {
	return errorReply(fmt.Sprintf("unknown subcommand or wrong number of arguments for '%.128s'. Try %s HELP.",
		args[1], strings.ToUpper(string(args[0]))))
}
