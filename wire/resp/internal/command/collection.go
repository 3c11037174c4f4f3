package command

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/glob"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

const (
	collectionFull = reply.Static("-LIMIT this collection would be too large for one key here\r\n")
	notPositive    = reply.Static("-ERR value is out of range, must be positive\r\n")
)

// on returns a command handler that opens the collection at the command's key, checks that it has the type kind, and
// calls the given function with it.
func on(kind wire.Type, do func(*Call, *openCollection) error) func(*Call) error {
	return func(c *Call) error {
		h, err := c.open(c.Args[1], kind)
		if err != nil {
			return err
		}
		return do(c, h)
	}
}

// An openCollection is a decoded hash, list, set or sorted set, together with its key and stored record. If the key
// does not exist, the collection is empty and old is nil.
type openCollection struct {
	collection.Collection
	key  []byte
	old  *wire.Record
	size int // the collection's size in bytes before the command
}

// elementCost returns the memory in bytes that is needed per element to extract elements from h.
func (h *openCollection) elementCost() int {
	if h.IsPaged() {
		return elementCost + pagedElementCost
	}
	return elementCost
}

// open returns the collection stored at key, which must have one of the given types. If the key does not exist, open
// returns an empty collection of type types[0].
func (c *Call) open(key []byte, types ...wire.Type) (*openCollection, error) {
	r, err := c.get(key, types...)
	if err != nil {
		return nil, err
	}
	h := &openCollection{key: key, old: r}
	if r == nil {
		h.Collection, err = collection.Open(types[0], nil)
		return h, err
	}
	if h.Collection, err = c.decode(r); err != nil {
		return nil, err
	}
	h.size = h.Size()
	return h, nil
}

// storeCollection writes value, an encoded collection, under h's key. The key keeps its TTL. event is the write's
// keyspace notification. A nil value deletes the key, and also sends the notification "del".
func (c *Call) storeCollection(h *openCollection, value []byte, event notify.Code) error {
	switch {
	case value == nil && h.old == nil:
		return nil
	case value == nil:
		return c.put(h.key, nil, event, notify.Del)
	}
	next := wire.Record{Type: h.Type()}
	if h.old != nil {
		next = *h.old
	}
	next.Value = value
	return c.putCollection(h.key, &next, h.size, event)
}

// slots looks up the keys of h that the command may change. It fails if the command must be executed in pieces.
func (c *Call) slots(h *openCollection, keys [][]byte) (*collection.Slots, error) {
	if err := c.checkAtomic(h, len(keys)); err != nil {
		return nil, err
	}
	if h.IsPaged() {
		if err := c.Reserve(2*SizeOf(keys) + 2*orderKeyCost*len(keys)); err != nil {
			return nil, err
		}
	}
	return h.Slots(keys), nil
}

// removeRange deletes the elements of the list or sorted set h at indexes [i, j). event is the keyspace
// notification.
func (c *Call) removeRange(h *openCollection, i, j int, event notify.Code) error {
	// A paged sorted set looks up the removed members in its second tree, or rebuilds that tree from the others.
	if n := min(j-i, h.Len()-(j-i)); h.IsPaged() && h.Type() == wire.TypeSortedSet {
		if err := c.checkAtomic(h, n); err != nil {
			return err
		}
		if err := c.Reserve(n * (2*h.size/h.Len() + pagedElementCost + 2*orderKeyCost)); err != nil {
			return err
		}
	}
	return c.storeCollection(h, h.Replace(i, j), event)
}

// replace overwrites key with a new collection of the given elements, and replies with the number of elements. If there
// are no elements, it deletes the key.
func (c *Call) replace(key []byte, kind wire.Type, all []collection.Element) error {
	c.Number(int64(len(all)))
	if len(all) == 0 {
		return c.deleteKey(key)
	}
	size := 0
	for i := range all {
		size += len(all[i].Key)
	}
	if size > min(MaxReply, c.maxCollectionSize(kind, true)) {
		return collectionFull
	}
	if kind == wire.TypeSortedSet { // Reserve memory for the copy of the elements that collection.Make sorts.
		size += elementCost * len(all)
	}
	if err := c.Reserve(size + collection.MaxOverhead*len(all)); err != nil {
		return err
	}
	return c.putCollection(key, &wire.Record{Type: kind, Value: collection.Make(kind, all)}, 0, c.namesake())
}

// everyNth returns args[0], args[step], args[2*step] and so on. With step 2, for example, it extracts the fields from a
// list of field-value pairs.
func everyNth(args [][]byte, step int) [][]byte {
	all := make([][]byte, 0, len(args)/step)
	for i := 0; i < len(args); i += step {
		all = append(all, args[i])
	}
	return all
}

// indexRange converts the inclusive Redis indexes first and last to a half-open range [i, j) within a sequence of n
// elements. Negative indexes count from the end.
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

// integers parses a and b as integers, and returns an error reply if either is invalid.
func integers(a, b []byte) (n, m int64, err error) {
	n, isNumber := ParseInt(a)
	m, isNumber2 := ParseInt(b)
	if !isNumber || !isNumber2 {
		return 0, 0, reply.NotInteger
	}
	return n, m, nil
}

// parseCount parses arg as a non-negative integer. If arg is negative or not an integer, it returns the given error
// reply.
func parseCount(arg []byte, refused reply.Static) (int64, error) {
	if n, isNumber := ParseInt(arg); isNumber && n >= 0 {
		return n, nil
	}
	return 0, refused
}

// keysAt parses the arguments "numkeys key [key ...]", starting at args[at]. It returns the keys and the remaining
// arguments. If there are fewer than numkeys keys, it returns the error reply tooMany.
func keysAt(args [][]byte, at int, tooMany reply.Static) (keys, rest [][]byte, err error) {
	n, isNumber := ParseInt(args[at])
	args = args[at+1:]
	switch {
	case !isNumber, n < 1:
		return nil, nil, reply.Static("-ERR numkeys should be greater than 0\r\n")
	case n > int64(len(args)):
		return nil, nil, tooMany
	}
	return args[:n], args[n:], nil
}

// parseLimit parses an optional "LIMIT count" argument. It returns 0 if there is no limit.
func parseLimit(args [][]byte) (limit int, err error) {
	for ; len(args) > 0; args = args[2:] {
		if len(args) < 2 || !ArgIs(args[0], "LIMIT") {
			return 0, reply.SyntaxError
		}
		n, err := parseCount(args[1], "-ERR LIMIT can't be negative\r\n")
		if err != nil {
			return 0, err
		}
		limit = int(min(n, math.MaxInt))
	}
	return limit, nil
}

// length replies with the number of elements in h. It executes HLEN, LLEN, SCARD and ZCARD.
func (c *Call) length(h *openCollection) error {
	c.Number(int64(h.Len()))
	return nil
}

// appendLookup appends the result of looking up one element in h: the field's value for a hash, the member's score for
// a sorted set, or 1 or 0 for a set. has says whether the element was found.
func (c *Call) appendLookup(h *openCollection, e collection.Element, has bool) {
	switch {
	case h.Type() == wire.TypeSet:
		c.Boolean(has)
	case !has:
		c.Null()
	case h.Type() == wire.TypeHash:
		c.Bulk(e.Value)
	default:
		c.Float(e.Score)
	}
}

// lookupOne executes HGET, SISMEMBER and ZSCORE. lookupMany executes their multi-element forms HMGET, SMISMEMBER and
// ZMSCORE.

func (c *Call) lookupOne(h *openCollection) error {
	e, found := h.Get(c.Args[2])
	c.appendLookup(h, e, found)
	return nil
}

func (c *Call) lookupMany(h *openCollection) error {
	c.Array(len(c.Args) - 2)
	for _, s := range h.Slots(c.Args[2:]).Each {
		c.appendLookup(h, s.Element, s.Has)
	}
	return nil
}

// has executes HEXISTS: it replies 1 if h contains the field, and 0 otherwise.
func (c *Call) has(h *openCollection) error {
	_, found := h.Get(c.Args[2])
	c.Boolean(found)
	return nil
}

// remove executes HDEL, SREM and ZREM: it deletes the named elements from h and replies with the number deleted.
func (c *Call) remove(h *openCollection) error {
	n := int64(0)
	slots, err := c.slots(h, c.Args[2:])
	if err != nil {
		return err
	}
	for _, s := range slots.Each {
		if s.Has {
			n++
			s.Has = false
		}
	}
	c.Number(n)
	if n == 0 {
		return nil
	}
	return c.storeCollection(h, slots.Value(), c.namesake())
}

// sample picks n distinct elements of h uniformly at random, or all elements if h has fewer. It returns their ascending
// indexes and the elements.
func (c *Call) sample(h *openCollection, n int64) ([]int, []collection.Element, error) {
	wanted := int(min(n, int64(h.Len())))
	if err := c.Reserve(wanted * (8 + h.elementCost())); err != nil {
		return nil, nil, err
	}
	indexes := make([]int, 0, wanted)
	if wanted > h.Len()/8 { // Use selection sampling, which visits every index.
		for i := 0; len(indexes) < wanted; i++ {
			if rand.IntN(h.Len()-i) < wanted-len(indexes) {
				indexes = append(indexes, i)
			}
		}
	}
	for len(indexes) < wanted { // Draw indexes independently, and draw again to replace the duplicates.
		for len(indexes) < wanted {
			indexes = append(indexes, rand.IntN(h.Len()))
		}
		slices.Sort(indexes)
		indexes = slices.Compact(indexes)
	}
	return indexes, h.Pick(indexes), nil
}

// sampleWithRepeats returns a function that yields n independently chosen random elements of h, one per call.
func (c *Call) sampleWithRepeats(h *openCollection, n int64) (func() collection.Element, error) {
	if n >= int64(h.Len())/2 {
		all, err := c.slice(h, 0, h.Len())
		return func() collection.Element { return all[rand.IntN(len(all))] }, err
	}
	if err := c.Reserve(int(n) * (16 + h.elementCost())); err != nil {
		return nil, err
	}
	draws := make([]int, n)
	for i := range draws {
		draws[i] = rand.IntN(h.Len())
	}
	indexes := slices.Clone(draws)
	slices.Sort(indexes)
	indexes = slices.Compact(indexes)
	picked := h.Pick(indexes)
	return func() collection.Element {
		i, _ := slices.BinarySearch(indexes, draws[0])
		draws = draws[1:]
		return picked[i]
	}, nil
}

// random executes HRANDFIELD, SRANDMEMBER and ZRANDMEMBER, whose arguments are "key [count [WITHVALUES | WITHSCORES]]".
// Its string argument says which of these two options the command accepts.
func (c *Call) random(kind wire.Type, with string) error {
	n, withValues := int64(1), len(c.Args) == 4 && ArgIs(c.Args[3], with)
	if len(c.Args) > 2 {
		isNumber := false
		n, isNumber = ParseInt(c.Args[2])
		switch {
		case !isNumber:
			return reply.NotInteger
		case n == math.MinInt64:
			return reply.Error(fmt.Sprintf("value is out of range, value must between %d and %d",
				int64(-math.MaxInt64), int64(math.MaxInt64)))
		case len(c.Args) > 3 && !withValues:
			return reply.SyntaxError
		case withValues && (n < -math.MaxInt64/2 || n > math.MaxInt64/2):
			return reply.Static("-ERR value is out of range\r\n")
		}
	}
	h, err := c.open(c.Args[1], kind)
	switch {
	case err != nil:
		return err
	case h.Len() == 0 && len(c.Args) == 2:
		c.Null()
		return nil
	case h.Len() == 0:
		c.Array(0)
		return nil
	case len(c.Args) == 2:
		i := rand.IntN(h.Len())
		c.Bulk(h.Slice(i, i+1)[0].Key)
		return nil
	}
	if n >= 0 {
		_, picked, err := c.sample(h, n)
		c.elements(kind, picked, withValues, c.RESP3)
		return err
	}
	next, err := c.sampleWithRepeats(h, -n)
	if err != nil {
		return err
	}
	c.elementsHeader(int(-n), withValues, c.RESP3)
	for range -n { // A negative count allows the same element to be returned repeatedly.
		c.element(kind, next(), withValues, c.RESP3)
		if c.ReplyFull {
			break
		}
	}
	return nil
}

// elements appends the given collection elements to the reply, as an array. If the first boolean is true, each element
// is followed by its value or score. If nested is also true, each such pair forms its own array.
func (c *Call) elements(kind wire.Type, all []collection.Element, with, nested bool) {
	c.elementsHeader(len(all), with, nested)
	for _, e := range all {
		c.element(kind, e, with, nested)
	}
}

func (c *Call) elementsHeader(n int, with, nested bool) {
	if with && !nested {
		n *= 2
	}
	c.Array(n)
}

func (c *Call) element(kind wire.Type, e collection.Element, with, nested bool) {
	if with && nested {
		c.Array(2)
	}
	c.Bulk(e.Key)
	switch {
	case !with:
	case kind == wire.TypeHash:
		c.Bulk(e.Value)
	default:
		c.Float(e.Score)
	}
}

// These constants limit one step of a scan of a paged collection, whatever its COUNT.
const (
	maxScanElements = 100_000
	maxScanBytes    = 4 << 20
)

// scanCollection executes HSCAN, SSCAN and ZSCAN, whose arguments are "key cursor [option ...]".
// For a flat collection, it ignores COUNT and returns all matches at once, as Redis does for small collections.
func (c *Call) scanCollection(kind wire.Type) error {
	cursor, err := strconv.ParseUint(string(c.Args[2]), 10, 64)
	if err != nil {
		return reply.Static("-ERR invalid cursor\r\n")
	}
	h, err := c.open(c.Args[1], kind)
	if err != nil {
		return err
	}
	var o scanOptions
	if h.Len() > 0 { // Like Redis, do not validate the options if the key does not exist.
		if o, err = c.scanOptions(c.Args[3:]); err != nil {
			return err
		}
	}
	m := glob.NewMatcher(o.pattern)
	count, cost := h.Len(), elementCost
	if h.IsPaged() {
		count, cost = int(min(o.count, int64(count), maxScanElements)), scannedElementCost
	}
	if err := c.Reserve(count * cost); err != nil {
		return err
	}
	all, next := h.Scan(cursor, count, maxScanBytes)
	if c.ReadAhead != nil && h.IsPaged() {
		if err := c.readElementsAhead(h, cursor, next, len(all)); err != nil {
			return err
		}
	}
	all = slices.DeleteFunc(all, func(e collection.Element) bool {
		return o.pattern != "*" && !m.Matches(string(e.Key))
	})
	if m.GaveUp() {
		return reply.SlowPattern
	}
	c.Array(2)
	c.Text(strconv.FormatUint(next, 10))
	if kind == wire.TypeSet || o.noValues {
		c.elements(kind, all, false, false)
		return nil
	}
	c.Array(2 * len(all))
	for _, e := range all {
		c.Bulk(e.Key)
		if kind == wire.TypeHash {
			c.Bulk(e.Value)
		} else {
			c.Text(formatFloat(e.Score))
		}
	}
	return nil
}
