package resp

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/wire"
)

// A rangeBy is what a range of a sorted set goes by.
type rangeBy uint8

const (
	byRank rangeBy = iota
	byScore
	byLex // by the members themselves, when all scores are the same
)

// rangeOf is what the ranges of a command go by whose name says so.
func rangeOf(command string) rangeBy {
	switch {
	case strings.HasSuffix(command, "byscore"):
		return byScore
	case strings.HasSuffix(command, "bylex"):
		return byLex
	}
	return byRank
}

// A bound is where a range begins or ends.
type bound struct {
	compare   func(collection.Element) int // negative for what is before it
	exclusive bool                         // the range is without it
}

// before tells whether a member is before the range that begins here.
func (b *bound) before(e collection.Element) bool {
	n := b.compare(e)
	return n < 0 || n == 0 && b.exclusive
}

// within tells whether a member is not behind the range that ends here.
func (b *bound) within(e collection.Element) bool {
	n := b.compare(e)
	return n < 0 || n == 0 && !b.exclusive
}

// scoreBound reads a score, or one with a parenthesis before it, without which the range then is.
func scoreBound(arg []byte) (b bound, err error) {
	arg, b.exclusive = bytes.CutPrefix(arg, []byte("("))
	score, isNumber := parseFloat(arg)
	if !isNumber {
		return b, staticReply("-ERR min or max is not a float\r\n")
	}
	b.compare = func(e collection.Element) int { return cmp.Compare(e.Score, score) }
	return b, nil
}

// lexBound reads [MEMBER, (MEMBER without which the range is, - for its beginning or + for its end.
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
		return b, staticReply("-ERR min or max not valid string range item\r\n")
	}
	return b, nil
}

// A zrange is a part of a sorted set that a client means.
type zrange struct {
	by          rangeBy
	first, last int64 // by rank
	from, to    bound
	reverse     bool
}

// read reads where the range begins and ends. A reversed one has its end first, unless it goes by rank.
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

// find finds the places of the range, from i to j, without j.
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

// places finds KEY FROM TO: a sorted set, and the places of the range, from i to j, without j.
func (c *call) openRange(by rangeBy) (h *openCollection, i, j int, err error) {
	z := zrange{by: by}
	if err = z.parse(c.args[2], c.args[3]); err != nil {
		return nil, 0, 0, err
	}
	if h, err = c.open(c.args[1], wire.TypeSortedSet); err != nil {
		return nil, 0, 0, err
	}
	i, j = z.find(h)
	return h, i, j, nil
}

// zcount carries out ZCOUNT and ZLEXCOUNT KEY FROM TO.
func (c *call) zcount() error {
	by := byScore
	if c.is("zlexcount") {
		by = byLex
	}
	_, i, j, err := c.openRange(by)
	if err != nil {
		return err
	}
	c.number(int64(j - i))
	return nil
}

// zremRange carries out ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX KEY FROM TO.
func (c *call) zremRange() error {
	h, i, j, err := c.openRange(rangeOf(c.command.name))
	if err != nil {
		return err
	}
	if c.number(int64(j - i)); i == j {
		return nil
	}
	return c.storeCollection(h, h.Replace(i, j))
}

// zrange carries out ZRANGE KEY FROM TO [BYSCORE | BYLEX] [REV] [LIMIT OFFSET COUNT] [WITHSCORES], ZRANGESTORE TARGET
// with the same, and the older commands whose names say what are options here.
func (c *call) zrange() error {
	name, args := c.command.name, c.args[1:]
	stores := name == "zrangestore"
	if stores {
		args = args[1:]
	}
	older := name != "zrange" && !stores
	z := zrange{by: rangeOf(name), reverse: strings.HasPrefix(name, "zrev")}
	offset, count, scores := int64(0), int64(-1), false
	for rest := args[3:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case is(rest[0], "WITHSCORES") && !stores:
			scores = true
		case is(rest[0], "LIMIT") && len(rest) > 2:
			var err error
			if offset, count, err = integers(rest[1], rest[2]); err != nil {
				return err
			}
			rest = rest[2:]
		case is(rest[0], "REV") && !older && !z.reverse:
			z.reverse = true
		case is(rest[0], "BYSCORE") && !older && z.by == byRank:
			z.by = byScore
		case is(rest[0], "BYLEX") && !older && z.by == byRank:
			z.by = byLex
		default:
			return syntaxError
		}
	}
	switch {
	case count != -1 && z.by == byRank:
		return errorReply("syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	case scores && z.by == byLex:
		return errorReply("syntax error, WITHSCORES not supported in combination with BYLEX")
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
		return c.replace(c.args[1], wire.TypeSortedSet, all)
	}
	c.elements(wire.TypeSortedSet, all, scores, c.resp3)
	return nil
}

// limited finds the places of a range without its first members, and of the others only so many, or all if count is
// negative. A negative offset leaves nothing.
func applyLimit(z *zrange, h *openCollection, offset, count int64) (i, j int) {
	i, j = z.find(h)
	if z.by == byRank {
		return i, j // without a limit, whatever the offset is
	}
	n := int64(j - i)
	if offset < 0 || offset > n {
		offset = n
	}
	if n -= offset; count >= 0 {
		n = min(n, count)
	}
	if z.reverse {
		j -= int(offset)
		return j - int(n), j
	}
	i += int(offset)
	return i, i + int(n)
}
