package command

import (
	"bytes"
	"strings"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// ParseInt parses a decimal integer as strictly as Redis does: spaces, a plus sign and leading zeros are invalid.
func ParseInt(b []byte) (n int64, ok bool) {
	digits := bytes.TrimPrefix(b, []byte("-"))
	if len(digits) == 0 || len(digits) > 19 || digits[0] == '0' {
		return 0, len(b) == 1 && b[0] == '0'
	}
	var sum uint64 // 19 decimal digits cannot overflow a uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		sum = sum*10 + uint64(c-'0')
	}
	if len(digits) < len(b) {
		return -int64(sum), sum <= 1<<63
	}
	return int64(sum), sum < 1<<63
}

// ArgIs reports whether arg equals word, ignoring case.
func ArgIs(arg []byte, word string) bool {
	return len(arg) == len(word) && strings.EqualFold(string(arg), word)
}

// ArgIsOneOf reports whether arg equals one of words, ignoring case.
func ArgIsOneOf(arg []byte, words ...string) bool {
	for _, word := range words {
		if ArgIs(arg, word) {
			return true
		}
	}
	return false
}

// SizeOf returns the total size of args in bytes.
func SizeOf(args [][]byte) (size int) {
	for _, arg := range args {
		size += len(arg)
	}
	return size
}

// NoSuchDB is the reply to a database number that is out of range.
const NoSuchDB = reply.Static("-ERR DB index is out of range\r\n")

// ParseDB is like the function [ParseDB], but also refuses a database that the store lacks.
func (c *Call) ParseDB(arg []byte) (uint8, error) {
	db, err := ParseDB(arg)
	if err != nil || !codec.IsHighDB(db) {
		return db, err
	}
	n, err := c.Tx.Databases()
	if err == nil && int(db) >= n {
		return 0, NoSuchDB
	}
	return db, err
}

// ParseDB parses a database number, and returns an error reply if it is invalid, or if no store has that database.
func ParseDB(arg []byte) (uint8, error) {
	switch n, isNumber := ParseInt(arg); {
	case !isNumber:
		return 0, reply.NotInteger
	case int64(int32(n)) != n:
		return 0, reply.Static("-ERR value is out of range, value must between -2147483648 and 2147483647\r\n")
	case n < 0 || n >= wire.Databases:
		return 0, NoSuchDB
	default:
		return uint8(n), nil
	}
}
