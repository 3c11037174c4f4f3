package resp

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/wire"
)

const (
	corruptValue   = staticReply("-ERR this value is damaged, or a later version stored it\r\n")
	collectionFull = staticReply("-ERR this collection would be too large for one key here\r\n")
	notPositive    = staticReply("-ERR value is out of range, must be positive\r\n")
)

// on makes a command's handler of one that works on the collection which the first argument names.
func on(kind wire.Type, do func(*call, *openCollection) error) func(*call) error {
	return func(c *call) error {
		h, err := c.open(c.args[1], kind)
		if err != nil {
			return err
		}
		return do(c, h)
	}
}

// A held is the collection that a key has: an empty one if there is no such record.
type openCollection struct {
	collection.Collection
	key []byte
	old *wire.Record
}

// open finds a collection of one of the types. An empty one is of the first.
func (c *call) open(key []byte, types ...wire.Type) (*openCollection, error) {
	r, err := c.get(key, types...)
	if err != nil {
		return nil, err
	}
	h := &openCollection{key: key, old: r}
	if r == nil {
		h.Collection, err = collection.Open(types[0], nil)
		return h, err
	}
	if h.Collection, err = collection.Open(r.Type, r.Value); err != nil {
		return nil, corruptValue
	}
	return h, nil
}

// change stores what has become of a collection: nothing, if value is nil. It keeps its expiry.
func (c *call) storeCollection(h *openCollection, value []byte) error {
	switch {
	case value == nil && h.old == nil:
		return nil
	case value == nil:
		return c.put(h.key, nil)
	case !c.fitsCollection(h.Type(), h.old, len(value)):
		return collectionFull
	case h.old == nil:
		return c.put(h.key, &wire.Record{Type: h.Type(), Value: value})
	}
	next := *h.old
	next.Value = value
	return c.putAnySize(h.key, &next)
}

// replace stores elements in place of whatever a key has, and answers with their number.
func (c *call) replace(key []byte, kind wire.Type, all []collection.Element) error {
	c.number(int64(len(all)))
	if len(all) == 0 {
		return c.put(key, nil)
	}
	size := 0
	for i := range all {
		size += len(all[i].Key)
	}
	if !c.fitsCollection(kind, nil, size) {
		return collectionFull
	}
	if kind == wire.TypeSortedSet { // Make sorts a copy.
		size += elementCost * len(all)
	}
	if err := c.reserve(size + collection.MaxOverhead*len(all)); err != nil {
		return err
	}
	value := collection.Make(kind, all)
	if !c.fitsCollection(kind, nil, len(value)) {
		return collectionFull
	}
	return c.put(key, &wire.Record{Type: kind, Value: value})
}

// every takes one of so many arguments that follow each other: the fields of fields and values, say.
func everyNth(args [][]byte, step int) [][]byte {
	all := make([][]byte, 0, len(args)/step)
	for i := 0; i < len(args); i += step {
		all = append(all, args[i])
	}
	return all
}

// between is what two places in a row of n mean, of which negative ones count from its end: from i to j, without j.
func indexRange(first, last int64, n int) (i, j int) {
	size := int64(n)
	if first < 0 {
		first = max(first+size, 0)
	}
	if last < 0 {
		last += size
	}
	if first > last || first >= size {
		return 0, 0
	}
	return int(first), int(min(last, size-1)) + 1
}

// integers reads two numbers.
func integers(a, b []byte) (n, m int64, err error) {
	n, isNumber := integer(a)
	m, isNumber2 := integer(b)
	if !isNumber || !isNumber2 {
		return 0, 0, notInteger
	}
	return n, m, nil
}

// positive reads a number that is not negative, or refuses it with these words.
func parseCount(arg []byte, refused staticReply) (int64, error) {
	if n, isNumber := integer(arg); isNumber && n >= 0 {
		return n, nil
	}
	return 0, refused
}

// keysAt reads a number of keys, and finds the keys behind it, and what follows them. many is what a client hears that
// tells of more keys than there are.
func keysAt(args [][]byte, at int, tooMany staticReply) (keys, rest [][]byte, err error) {
	n, isNumber := integer(args[at])
	args = args[at+1:]
	switch {
	case !isNumber, n < 1:
		return nil, nil, staticReply("-ERR numkeys should be greater than 0\r\n")
	case n > int64(len(args)):
		return nil, nil, tooMany
	}
	return args[:n], args[n:], nil
}

// limit reads [LIMIT MOST]: 0 if there is none.
func parseLimit(args [][]byte) (limit int, err error) {
	for ; len(args) > 0; args = args[2:] {
		if len(args) < 2 || !is(args[0], "LIMIT") {
			return 0, syntaxError
		}
		n, err := parseCount(args[1], "-ERR LIMIT can't be negative\r\n")
		if err != nil {
			return 0, err
		}
		limit = int(min(n, math.MaxInt))
	}
	return limit, nil
}

// length answers with the number of elements.
func (c *call) length(h *openCollection) error {
	c.number(int64(h.Len()))
	return nil
}

// tell answers with what there is under a key: a field's value or a member's score, or whether a set has it.
func (c *call) appendLookup(h *openCollection, e collection.Element, has bool) {
	switch {
	case h.Type() == wire.TypeSet:
		c.boolean(has)
	case !has:
		c.null()
	case h.Type() == wire.TypeHash:
		c.bulk(e.Value)
	default:
		c.float(e.Score)
	}
}

// one carries out HGET, SISMEMBER and ZSCORE, and each their like for several keys.

func (c *call) lookupOne(h *openCollection) error {
	e, _, found := h.Find(c.args[2])
	c.appendLookup(h, e, found)
	return nil
}

func (c *call) lookupMany(h *openCollection) error {
	c.array(len(c.args) - 2)
	for _, s := range h.Slots(c.args[2:]).Each {
		c.appendLookup(h, s.Element, s.Has)
	}
	return nil
}

// has answers whether there is an element.
func (c *call) has(h *openCollection) error {
	_, _, found := h.Find(c.args[2])
	c.boolean(found)
	return nil
}

// remove deletes elements by their keys, and answers how many there were.
func (c *call) remove(h *openCollection) error {
	n := int64(0)
	slots := h.Slots(c.args[2:])
	for _, s := range slots.Each {
		if s.Has {
			n++
			s.Has = false
		}
	}
	if c.number(n); n == 0 {
		return nil
	}
	return c.storeCollection(h, slots.Value())
}

// A chooser chooses some of so many elements at random. It is asked for each element in turn.
type sampler struct{ remaining, wanted int }

func (c *sampler) next() bool {
	chosen := rand.IntN(c.remaining) < c.wanted
	if c.remaining--; chosen {
		c.wanted--
	}
	return chosen
}

// random carries out HRANDFIELD, SRANDMEMBER and ZRANDMEMBER KEY [COUNT [WITHVALUES | WITHSCORES]].
func (c *call) random(kind wire.Type, with string) error {
	n, withValues := int64(1), len(c.args) == 4 && is(c.args[3], with)
	if len(c.args) > 2 {
		isNumber := false
		n, isNumber = integer(c.args[2])
		switch {
		case !isNumber:
			return notInteger
		case n == math.MinInt64:
			return errorReply(fmt.Sprintf("value is out of range, value must between %d and %d",
				int64(-math.MaxInt64), int64(math.MaxInt64)))
		case len(c.args) > 3 && !withValues:
			return syntaxError
		case withValues && (n < -math.MaxInt64/2 || n > math.MaxInt64/2):
			return staticReply("-ERR value is out of range\r\n")
		}
	}
	h, err := c.open(c.args[1], kind)
	switch {
	case err != nil:
		return err
	case h.Len() == 0 && len(c.args) == 2:
		c.null()
		return nil
	case h.Len() == 0:
		c.array(0)
		return nil
	case len(c.args) == 2:
		i := rand.IntN(h.Len())
		c.bulk(h.Slice(i, i+1)[0].Key)
		return nil
	}
	if n >= 0 {
		choice := sampler{remaining: h.Len(), wanted: int(min(n, int64(h.Len())))}
		c.elementsHeader(choice.wanted, withValues, c.resp3)
		for _, e := range h.All() {
			if choice.next() {
				c.element(kind, e, withValues, c.resp3)
			}
		}
		return nil
	}
	all, err := c.slice(h, 0, h.Len())
	if err != nil {
		return err
	}
	c.elementsHeader(int(-n), withValues, c.resp3)
	for range -n { // each of which may have been there before
		if c.element(kind, all[rand.IntN(len(all))], withValues, c.resp3); c.replyFull {
			break
		}
	}
	return nil
}

// elements answers with elements. with tells whether they come with their values or scores, and nested whether each
// then is a list of its own.
func (c *call) elements(kind wire.Type, all []collection.Element, with, nested bool) {
	c.elementsHeader(len(all), with, nested)
	for _, e := range all {
		c.element(kind, e, with, nested)
	}
}

func (c *call) elementsHeader(n int, with, nested bool) {
	if with && !nested {
		n *= 2
	}
	c.array(n)
}

func (c *call) element(kind wire.Type, e collection.Element, with, nested bool) {
	if with && nested {
		c.array(2)
	}
	c.bulk(e.Key)
	switch {
	case !with:
	case kind == wire.TypeHash:
		c.bulk(e.Value)
	default:
		c.float(e.Score)
	}
}

// scanCollection carries out HSCAN, SSCAN and ZSCAN KEY CURSOR [MATCH PATTERN] [COUNT NUMBER]. As Redis does with small
// collections, it returns all elements at once, whatever COUNT is: they have been read anyhow.
func (c *call) scanCollection(kind wire.Type) error {
	if _, err := strconv.ParseUint(string(c.args[2]), 10, 64); err != nil {
		return staticReply("-ERR invalid cursor\r\n")
	}
	h, err := c.open(c.args[1], kind)
	if err != nil {
		return err
	}
	var o scanOptions
	if h.Len() > 0 { // otherwise Redis does not complain either
		if o, err = c.scanOptions(c.args[3:]); err != nil {
			return err
		}
	}
	m := newMatcher(o.pattern)
	all, err := c.slice(h, 0, h.Len())
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(e collection.Element) bool {
		return o.pattern != "*" && !m.matches(string(e.Key))
	})
	if m.stepsLeft < 0 {
		return slowPattern
	}
	c.array(2)
	c.text("0")
	if kind == wire.TypeSet {
		c.elements(kind, all, false, false)
		return nil
	}
	c.array(2 * len(all))
	for _, e := range all {
		if c.bulk(e.Key); kind == wire.TypeHash {
			c.bulk(e.Value)
		} else {
			c.text(formatFloat(e.Score))
		}
	}
	return nil
}
