package command

import (
	"slices"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// popCount parses the optional count in "key [count]". The default is 1.
func (c *Call) popCount() (int64, error) {
	switch len(c.Args) {
	case 2:
		return 1, nil
	case 3:
		return parseCount(c.Args[2], notPositive)
	}
	return 0, reply.SyntaxError
}

// pop removes and returns up to n elements of the list or sorted set h. It takes them from the end if the parameter
// last is true, and otherwise from the front.
func (c *Call) pop(h *openCollection, n int64, last bool) ([]collection.Element, error) {
	i, j := 0, int(min(n, int64(h.Len())))
	if last {
		i, j = h.Len()-j, h.Len()
	}
	all, err := c.slice(h, i, j)
	if err != nil {
		return nil, err
	}
	if last {
		slices.Reverse(all)
	}
	if len(all) == 0 {
		return nil, nil
	}
	return all, c.removeRange(h, i, j, popEvent(h.Type(), last))
}

// popEvent returns the keyspace notification for a pop from a list or sorted set. last is true for a pop from the tail
// of a list, or of the highest score.
func popEvent(kind wire.Type, last bool) notify.Code {
	switch {
	case kind == wire.TypeList && last:
		return notify.RPop
	case kind == wire.TypeList:
		return notify.LPop
	case last:
		return notify.ZPopMax
	}
	return notify.ZPopMin
}

// popMany executes LMPOP, ZMPOP and their blocking forms: it pops elements from the first key that is not empty. at is
// the index of the numkeys argument. first and last are the command's words for the two ends, such as LEFT and RIGHT.
func (c *Call) popMany(kind wire.Type, at int, first, last string) error {
	keys, fromEnd, n, err := parseMPop(c.Args, at, first, last)
	if err != nil {
		return err
	}
	for _, key := range keys {
		h, err := c.openSource(key, kind)
		if err != nil {
			return err
		}
		if h.Len() == 0 {
			continue
		}
		all, err := c.pop(h, n, fromEnd)
		c.Array(2)
		c.Bulk(key)
		c.elements(kind, all, kind == wire.TypeSortedSet, true)
		return err
	}
	c.replyEmpty()
	return nil
}

// parseMPop parses the arguments "numkeys key [key ...] direction [COUNT count]" of LMPOP and ZMPOP, starting at
// args[at]. The parameters first and last are the two valid directions, such as "LEFT" and "RIGHT".
func parseMPop(args [][]byte, at int, first, last string) (keys [][]byte, fromEnd bool, n int64, err error) {
	keys, rest, err := keysAt(args, at, reply.SyntaxError)
	switch {
	case err != nil:
		return nil, false, 0, err
	case len(rest) == 0, !ArgIs(rest[0], first) && !ArgIs(rest[0], last):
		return nil, false, 0, reply.SyntaxError
	case len(rest) == 1:
		return keys, ArgIs(rest[0], last), 1, nil
	case len(rest) != 3, !ArgIs(rest[1], "COUNT"):
		return nil, false, 0, reply.SyntaxError
	}
	n, isNumber := ParseInt(rest[2])
	if !isNumber || n < 1 {
		return nil, false, 0, reply.Static("-ERR count should be greater than 0\r\n")
	}
	return keys, ArgIs(rest[0], last), n, nil
}
