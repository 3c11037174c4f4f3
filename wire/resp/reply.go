package resp

import (
	"strconv"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// words are an answer that does not depend on the store.
type staticReply string

// AppendAnswer implements [serve.Answer].
func (w staticReply) AppendAnswer(dst []byte) []byte { return append(dst, w...) }

// Error makes words an error: a refusal, of which the client hears nothing but these words.
func (w staticReply) Error() string { return string(w) }

// The answers that several commands have, in Redis' words where Redis has any.
const (
	ok          = staticReply("+OK\r\n")
	zero        = staticReply(":0\r\n")
	one         = staticReply(":1\r\n")
	syntaxError = staticReply("-ERR syntax error\r\n")
	notInteger  = staticReply("-ERR value is not an integer or out of range\r\n")
	tooLarge    = staticReply("-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n")
	tooLong     = staticReply("-ERR a command has up to 65536 arguments and 4 MiB here\r\n")
	noSuchKey   = staticReply("-ERR no such key\r\n")
	badKey      = staticReply("-ERR a key has from 1 to 250 bytes here\r\n")
	noFlush     = staticReply("-ERR this server does not let clients delete everything\r\n")

	storeFailed    = "-ERR no answer from the store\r\n"
	outcomeUnknown = "-ERR no answer from the store: the change may still take effect\r\n"
	replyTooLarge  = staticReply("-ERR the answer would be too large: ask for fewer keys at a time\r\n")
	txTooLarge     = staticReply("-ERR the transaction is too large\r\n")
)

// notYet begins what is refused as long as the store has nodes of the first release. Clients do not pass over it:
// php-redis returns false for an error that begins with ERR, and throws any other.
const notYetPrefix = "-NOTYET "

// appendError appends the answer to a command that has failed.
func appendError(dst []byte, c *command, err error) []byte {
	switch {
	case err == keyspace.ErrNeedsUpgrade:
		return append(append(append(dst, notYetPrefix...), err.Error()...), "\r\n"...)
	case err == keyspace.ErrTooLarge:
		return append(append(append(dst, "-ERR "...), err.Error()...), "\r\n"...)
	case err == keyspace.ErrMemoryLimit:
		return append(dst, replyTooLarge...)
	case err == budget.ErrBusy:
		return append(dst, memoryBusy...)
	case err == store.ErrFull:
		return append(dst, outOfMemory...)
	case err == wire.DataRange:
		return append(dst, tooLarge...)
	case err == wire.NotOK && c.writes && c.keys == noKeys: // the store does not allow it
		return append(dst, noFlush...)
	case c.writes:
		return append(dst, outcomeUnknown...)
	}
	return append(dst, storeFailed...)
}

func appendBulk[T string | []byte](dst []byte, s T) []byte {
	dst = appendHeader(dst, '$', len(s))
	return append(append(dst, s...), "\r\n"...)
}

// appendHeader appends a line with a number: what follows is so long, or that is all.
func appendHeader[T int | int64](dst []byte, kind byte, n T) []byte {
	if n >= 0 && n < 100 { // as most are
		if n < 10 {
			return append(dst, kind, '0'+byte(n), '\r', '\n')
		}
		return append(dst, kind, '0'+byte(n/10), '0'+byte(n%10), '\r', '\n')
	}
	return append(strconv.AppendInt(append(dst, kind), int64(n), 10), "\r\n"...)
}

// A dialect is the version of RESP that a client has chosen.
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

// appendNullArray appends the answer of a transaction that was not carried out.
func (d dialect) appendNullArray(dst []byte) []byte {
	if d.resp3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "*-1\r\n"...)
}

// appendMap appends the head of a map with n entries. A list of names and values is what RESP2 has for that.
func (d dialect) appendMap(dst []byte, n int) []byte {
	if d.resp3 {
		return appendHeader(dst, '%', n)
	}
	return appendHeader(dst, '*', 2*n)
}

// appendText appends a text for people.
func (d dialect) appendVerbatim(dst []byte, s string) []byte {
	if d.resp3 {
		dst = appendHeader(dst, '=', len(s)+len("txt:"))
		return append(append(append(dst, "txt:"...), s...), "\r\n"...)
	}
	return appendBulk(dst, s)
}
