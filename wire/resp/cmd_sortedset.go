package resp

import (
	"math"
	"strconv"
	"strings"

	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
)

// sortedSetCommands returns the specs of the commands for sorted sets.
func sortedSetCommands() []*Spec {
	const kind = wire.TypeSortedSet
	return []*Spec{
		{name: "zscore", arity: 3, keys: oneKey, Do: on(wire.TypeSortedSet, (*Call).lookupOne)},
		{name: "zmscore", arity: -3, keys: oneKey, Do: on(wire.TypeSortedSet, (*Call).lookupMany)},
		{name: "zcard", arity: 2, keys: oneKey, Do: on(kind, (*Call).length)},
		{name: "zrank", arity: 3, keys: oneKey, Do: on(wire.TypeSortedSet, (*Call).zrank)},
		{name: "zrevrank", arity: 3, keys: oneKey, Do: on(wire.TypeSortedSet, (*Call).zrank)},
		{name: "zcount", arity: 4, keys: oneKey, Do: (*Call).zcount},
		{name: "zlexcount", arity: 4, keys: oneKey, Do: (*Call).zcount},
		{name: "zrandmember", arity: -2, keys: oneKey, amplifies: true,
			Do: func(c *Call) error { return c.random(kind, "WITHSCORES") }},
		{name: "zscan", arity: -3, keys: oneKey, Do: func(c *Call) error { return c.scanCollection(kind) }},

		{name: "zadd", arity: -4, keys: oneKey, writes: true, Do: (*Call).zadd},
		{name: "zincrby", arity: 4, keys: oneKey, writes: true, Do: (*Call).zadd},
		{name: "zrem", arity: -3, keys: oneKey, writes: true, frees: true, Do: on(kind, (*Call).remove)},
		{name: "zpopmin", arity: -2, keys: oneKey, writes: true, frees: true, Do: (*Call).zpop},
		{name: "zpopmax", arity: -2, keys: oneKey, writes: true, frees: true, Do: (*Call).zpop},
		{name: "zmpop", arity: -4, keys: noKeys, moreKeys: numKeysAt(1), writes: true, frees: true, Do: (*Call).zmpop},

		{name: "bzpopmin", arity: -3, keys: allButLast, writes: true, blocks: timeoutLast,
			Do: blocking((*Call).popFirst)},
		{name: "bzpopmax", arity: -3, keys: allButLast, writes: true, blocks: timeoutLast,
			Do: blocking((*Call).popFirst)},
		{name: "bzmpop", arity: -5, keys: noKeys, moreKeys: numKeysAt(2), writes: true, blocks: timeoutFirst,
			Do: blocking(func(c *Call) error { return c.popMany(kind, 2, "MIN", "MAX") })},

		// The handlers of the following commands are in cmd_sortedset_range.go.
		{name: "zrange", arity: -4, keys: oneKey, Do: (*Call).zrange},
		{name: "zrevrange", arity: -4, keys: oneKey, Do: (*Call).zrange},
		{name: "zrangebyscore", arity: -4, keys: oneKey, Do: (*Call).zrange},
		{name: "zrevrangebyscore", arity: -4, keys: oneKey, Do: (*Call).zrange},
		{name: "zrangebylex", arity: -4, keys: oneKey, Do: (*Call).zrange},
		{name: "zrevrangebylex", arity: -4, keys: oneKey, Do: (*Call).zrange},
		{name: "zrangestore", arity: -5, keys: twoKeys, writes: true, Do: (*Call).zrange},
		{name: "zremrangebyrank", arity: 4, keys: oneKey, writes: true, frees: true, Do: (*Call).zremRange},
		{name: "zremrangebyscore", arity: 4, keys: oneKey, writes: true, frees: true, Do: (*Call).zremRange},
		{name: "zremrangebylex", arity: 4, keys: oneKey, writes: true, frees: true, Do: (*Call).zremRange},

		// The handlers of the following commands are in cmd_sortedset_combine.go.
		{name: "zunion", arity: -3, keys: noKeys, moreKeys: numKeysAt(1), Do: (*Call).combineSorted},
		{name: "zinter", arity: -3, keys: noKeys, moreKeys: numKeysAt(1), Do: (*Call).combineSorted},
		{name: "zdiff", arity: -3, keys: noKeys, moreKeys: numKeysAt(1), Do: (*Call).combineSorted},
		{name: "zintercard", arity: -3, keys: noKeys, moreKeys: numKeysAt(1), Do: (*Call).combineSorted},
		{name: "zunionstore", arity: -4, keys: oneKey, moreKeys: numKeysAt(2), writes: true, Do: (*Call).combineSorted},
		{name: "zinterstore", arity: -4, keys: oneKey, moreKeys: numKeysAt(2), writes: true, Do: (*Call).combineSorted},
		{name: "zdiffstore", arity: -4, keys: oneKey, moreKeys: numKeysAt(2), writes: true, Do: (*Call).combineSorted},
	}
}

// parseFloat parses a floating-point argument. It accepts infinities but not NaN.
func parseFloat(arg []byte) (f float64, isNumber bool) {
	f, err := strconv.ParseFloat(string(arg), 64)
	return f, err == nil && !math.IsNaN(f)
}

// zrank executes ZRANK and ZREVRANK, whose arguments are "key member".
func (c *Call) zrank(h *openCollection) error {
	_, i, found := h.Find(c.args[2])
	switch {
	case !found:
		c.null()
	case c.is("zrank"):
		c.number(int64(i))
	default:
		c.number(int64(h.Len() - 1 - i))
	}
	return nil
}

// A zaddOption is a bit set of the ZADD options NX, XX, GT, LT, CH and INCR.
type zaddOption uint8

const (
	onlyNew zaddOption = 1 << iota
	onlyExisting
	onlyGreater
	onlyLess
	countChanged
	increment
)

var zaddOptions = map[string]zaddOption{"NX": onlyNew, "XX": onlyExisting, "GT": onlyGreater, "LT": onlyLess,
	"CH": countChanged, "INCR": increment}

// zaddArguments parses the arguments of ZADD or ZINCRBY into the options and parallel slices of scores and members.
func (c *Call) zaddArguments() (options zaddOption, scores []float64, members [][]byte, err error) {
	args := c.args[2:]
	if c.is("zincrby") {
		options = increment
	}
	for ; len(args) > 0; args = args[1:] {
		o := zaddOptions[strings.ToUpper(string(args[0]))]
		if o == 0 {
			break
		}
		options |= o
	}
	has := func(all zaddOption) bool { return options&all == all }
	switch {
	case len(args) == 0 || len(args)%2 != 0:
		err = syntaxError
	case has(onlyNew | onlyExisting):
		err = staticReply("-ERR XX and NX options at the same time are not compatible\r\n")
	case has(onlyGreater | onlyNew), has(onlyLess | onlyNew), has(onlyGreater | onlyLess):
		err = staticReply("-ERR GT, LT, and/or NX options at the same time are not compatible\r\n")
	case has(increment) && len(args) > 2:
		err = staticReply("-ERR INCR option supports a single increment-element pair\r\n")
	}
	if err != nil {
		return 0, nil, nil, err
	}
	for _, arg := range everyNth(args, 2) {
		score, isNumber := parseFloat(arg)
		if !isNumber {
			return 0, nil, nil, notFloat
		}
		scores = append(scores, score)
	}
	return options, scores, everyNth(args[1:], 2), nil
}

// zadd executes "ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]" and "ZINCRBY key increment
// member".
func (c *Call) zadd() error {
	options, scores, members, err := c.zaddArguments()
	if err != nil {
		return err
	}
	h, err := c.open(c.args[1], wire.TypeSortedSet)
	if err != nil {
		return err
	}
	added, changed, done := int64(0), int64(0), false
	slots, err := c.slots(h, members)
	if err != nil {
		return err
	}
	for i, s := range slots.Each {
		score := scores[i]
		if s.Has && options&increment != 0 {
			if score += s.Score; math.IsNaN(score) {
				return staticReply("-ERR resulting score is not a number (NaN)\r\n")
			}
		}
		switch {
		case s.Has && (options&onlyNew != 0 || options&onlyGreater != 0 && score <= s.Score ||
			options&onlyLess != 0 && score >= s.Score), !s.Has && options&onlyExisting != 0:
			continue
		case !s.Has:
			added++
		case score != s.Score:
			changed++
		}
		s.Has, s.Score, done = true, score, true
	}
	switch {
	case options&increment != 0 && done:
		c.float(slots.Each[0].Score)
	case options&increment != 0:
		c.null()
	case options&countChanged != 0:
		c.number(added + changed)
	default:
		c.number(added)
	}
	if added+changed == 0 {
		return nil
	}
	if options&increment != 0 {
		return c.storeCollection(h, slots.Value(), notify.ZIncr)
	}
	return c.storeCollection(h, slots.Value(), notify.ZAdd)
}

// zpop executes ZPOPMIN and ZPOPMAX, whose arguments are "key [count]".
func (c *Call) zpop() error {
	n, err := c.popCount()
	if err != nil {
		return err
	}
	h, err := c.open(c.args[1], wire.TypeSortedSet)
	if err != nil {
		return err
	}
	all, err := c.pop(h, n, c.is("zpopmax"))
	c.elements(wire.TypeSortedSet, all, true, c.resp3 && len(c.args) == 3)
	return err
}

// zmpop executes ZMPOP numkeys key [key ...] MIN|MAX [COUNT count].
func (c *Call) zmpop() error { return c.popMany(wire.TypeSortedSet, 1, "MIN", "MAX") }
