package memcache

import (
	"bytes"
	"strconv"
	"sync/atomic"

	"github.com/distcache/distcache/wire"
)

// keys are those of a get that are still to be taken, one after the other: a get may have any number of them.
type multiGet struct {
	first op
	from  int // where they begin in the line
	left  int // bytes of the line and of its end that are left
}

// get carries out a get of the keys that follow the first words of a line.
func (s *session) get(line []byte, t [][]byte, first int) {
	switch len(t) - first {
	case 0:
		s.reply(endOfValues)
		return
	case 1:
		if s.key(t[first]) {
			s.current.end = true
			s.dispatch()
		}
		return
	}
	from := len(line) - len(skipWords(line, first))
	for rest := line[from:]; ; {
		var key []byte
		if key, rest = cut(rest); len(key) == 0 {
			break
		} else if !isKey(key) {
			s.reply(badFormat)
			return
		}
	}
	s.multiGet = multiGet{first: s.current, from: from, left: len(line) - from}
	s.multiGet.first.failed = new(atomic.Bool)
}

// parseNextKey takes a key, or the line's end.
func (s *session) parseNextKey(b []byte) int {
	k := &s.multiGet
	line := bytes.TrimSuffix(b[:k.left-1], []byte("\r"))
	key, rest := cut(line)
	if len(key) > 0 {
		s.current = k.first
		s.current.key = key
		s.dispatch()
		k.left -= len(line) - len(rest)
		return len(line) - len(rest)
	}
	// Whether a key has failed is known when all have been answered.
	s.conn.Drain()
	if k.first.failed.Load() {
		s.conn.Answer(staticReply(temporaryFailure))
	} else {
		s.conn.Answer(staticReply(endOfValues))
	}
	taken := k.left
	s.multiGet = multiGet{}
	return taken
}

// appendValue appends the answer to a get, or to one key of it.
func (o *op) appendValue(dst []byte, out *outcome) []byte {
	switch out.err {
	case nil:
		dst = append(append(dst, "VALUE "...), o.key...)
		dst = strconv.AppendUint(append(dst, ' '), uint64(out.Flags), 10)
		dst = strconv.AppendInt(append(dst, ' '), int64(len(out.Value)), 10)
		if o.versions {
			dst = strconv.AppendUint(append(dst, ' '), out.Version, 10)
		}
		dst = append(append(append(dst, "\r\n"...), out.Value...), "\r\n"...)
	case wire.NotOK:
	default:
		if o.failed != nil {
			o.failed.Store(true)
			return dst
		}
		return append(dst, temporaryFailure...)
	}
	if o.end {
		dst = append(dst, endOfValues...)
	}
	return dst
}
