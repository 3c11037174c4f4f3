package command

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// A rangeBy says whether a sorted set range selects members by rank, by score or lexicographically.
type rangeBy uint8

const (
	byRank rangeBy = iota
	byScore
	byLex // lexicographically by member, assuming that all scores are equal
)

// rangeOf returns the kind of range implied by a command name, such as byScore for "zrangebyscore".
func rangeOf(command string) rangeBy {
	switch {
	case strings.HasSuffix(command, "byscore"):
		return byScore
	case strings.HasSuffix(command, "bylex"):
		return byLex
	}
	return byRank
}

// A bound is the lower or upper limit of a score range or lexicographic range in a sorted set.
type bound struct {
	// compare returns a negative number, 0 or a positive number if the element is below, at or above the bound.
	compare   func(collection.Element) int
	exclusive bool // whether the range excludes the bound itself
}

// before reports whether e lies below the range whose lower bound is b.
func (b *bound) before(e collection.Element) bool {
	n := b.compare(e)
	return n < 0 || n == 0 && b.exclusive
}

// within reports whether the sorted set member e is within a range whose upper bound is b.
func (b *bound) within(e collection.Element) bool {
	n := b.compare(e)
	return n < 0 || n == 0 && !b.exclusive
}

// scoreBound parses one limit of a score range. A leading "(" makes the bound exclusive.
func scoreBound(arg []byte) (b bound, err error) {
	arg, b.exclusive = bytes.CutPrefix(arg, []byte("("))
	score, isNumber := parseFloat(arg)
	if !isNumber {
		return b, reply.Static("-ERR min or max is not a float\r\n")
	}
	b.compare = func(e collection.Element) int { return cmp.Compare(e.Score, score) }
	return b, nil
}

// lexBound parses one limit of a lexicographic range: "[member" is inclusive, "(member" is exclusive, and "-" and "+"
// lie below and above all members.
func lexBound(arg []byte) (b bound, err error) {
	switch {
	case string(arg) == "-", string(arg) == "+":
		n := 1
		if arg[0] == '+' {
			n = -1
		}
		b.compare = func(collection.Element) int { return n }
	case len(arg) > 0 && (arg[0] == '[' || arg[0] == '('):
		b.exclusive = arg[0] == '('
		b.compare = func(e collection.Element) int { return bytes.Compare(e.Key, arg[1:]) }
	default:
		return b, reply.Static("-ERR min or max not valid string range item\r\n")
	}
	return b, nil
}

// A zrange is the range of a sorted set that a command such as ZRANGE selects.
type zrange struct {
	by          rangeBy
	first, last int64 // inclusive indexes, used if the range is by rank
	from, to    bound
	reverse     bool
}

// parse parses the two range limits that the client sent, first and last, into z. In a reversed range by score or by
// member name, the client sends the upper limit first.
func (z *zrange) parse(first, last []byte) (err error) {
	if z.by == byRank {
		z.first, z.last, err = integers(first, last)
		return err
	}
	if z.reverse {
		first, last = last, first
	}
	read := scoreBound
	if z.by == byLex {
		read = lexBound
	}
	if z.from, err = read(first); err == nil {
		z.to, err = read(last)
	}
	return err
}

// find returns the half-open index range [i, j) of the members of h that lie in z.
func (z *zrange) find(h *openCollection) (i, j int) {
	switch {
	case z.by != byRank:
		i = h.Search(z.from.before)
		return i, max(i, h.Search(z.to.within))
	case z.reverse:
		i, j = indexRange(z.first, z.last, h.Len())
		return h.Len() - j, h.Len() - i
	}
	return indexRange(z.first, z.last, h.Len())
}

// openRange parses the arguments "key min max". It returns the sorted set and the half-open index range [i, j) of the
// selected members.
func (c *Call) openRange(by rangeBy) (h *openCollection, i, j int, err error) {
	z := zrange{by: by}
	if err = z.parse(c.Args[2], c.Args[3]); err != nil {
		return nil, 0, 0, err
	}
	if h, err = c.open(c.Args[1], wire.TypeSortedSet); err != nil {
		return nil, 0, 0, err
	}
	i, j = z.find(h)
	return h, i, j, nil
}

// zcount executes ZCOUNT and ZLEXCOUNT, whose arguments are "key min max".
func (c *Call) zcount() error {
	by := byScore
	if c.Is("zlexcount") {
		by = byLex
	}
	_, i, j, err := c.openRange(by)
	if err != nil {
		return err
	}
	c.Number(int64(j - i))
	return nil
}

// zremRange executes ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX.
func (c *Call) zremRange() error {
	h, i, j, err := c.openRange(rangeOf(c.Spec.Name))
	if err != nil {
		return err
	}
	if c.MaxRemoved > 0 {
		j = min(j, i+c.MaxRemoved)
	}
	c.Number(int64(j - i))
	if i == j {
		return nil
	}
	return c.removeRange(h, i, j, c.namesake())
}

// zrange executes ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]. It also executes
// ZRANGESTORE, and older commands such as ZREVRANGEBYSCORE whose names imply the options.
func (c *Call) zrange() error {
	name, args := c.Spec.Name, c.Args[1:]
	stores := name == "zrangestore"
	if stores {
		args = args[1:]
	}
	older := name != "zrange" && !stores
	z := zrange{by: rangeOf(name), reverse: strings.HasPrefix(name, "zrev")}
	offset := int64(0)
	count := int64(-1)
	scores := false
	for rest := args[3:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case ArgIs(rest[0], "WITHSCORES") && !stores:
			scores = true
		case ArgIs(rest[0], "LIMIT") && len(rest) > 2:
			var err error
			if offset, count, err = integers(rest[1], rest[2]); err != nil {
				return err
			}
			rest = rest[2:]
		case ArgIs(rest[0], "REV") && !older && !z.reverse:
			z.reverse = true
		case ArgIs(rest[0], "BYSCORE") && !older && z.by == byRank:
			z.by = byScore
		case ArgIs(rest[0], "BYLEX") && !older && z.by == byRank:
			z.by = byLex
		default:
			return reply.SyntaxError
		}
	}
	switch {
	case count != -1 && z.by == byRank:
		return reply.Error("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case scores && z.by == byLex:
		return reply.Error("syntax error, WITHSCORES not supported in combination with BYLEX")
	}
	if err := z.parse(args[1], args[2]); err != nil {
		return err
	}
	h, err := c.open(args[0], wire.TypeSortedSet)
	if err != nil {
		return err
	}
	i, j := applyLimit(&z, h, offset, count)
	all, err := c.slice(h, i, j)
	if err != nil {
		return err
	}
	if z.reverse {
		slices.Reverse(all)
	}
	if stores {
		return c.replace(c.Args[1], wire.TypeSortedSet, all)
	}
	c.elements(wire.TypeSortedSet, all, scores, c.RESP3)
	return nil
}

// applyLimit returns the half-open index range [i, j) that z selects in h after applying "LIMIT offset count". A
// negative count means no limit, and a negative offset selects nothing.
func applyLimit(z *zrange, h *openCollection, offset, count int64) (i, j int) {
	i, j = z.find(h)
	if z.by == byRank {
		return i, j // LIMIT does not apply to ranges by rank.
	}
	n := int64(j - i)
	if offset < 0 || offset > n {
		offset = n
	}
	n -= offset
	if count >= 0 {
		n = min(n, count)
	}
	if z.reverse {
		j -= int(offset)
		return j - int(n), j
	}
	i += int(offset)
	return i, i + int(n)
}
