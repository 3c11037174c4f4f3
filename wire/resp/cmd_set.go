package resp

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
)

// setCommands returns the specs of the commands for sets.
func setCommands() []*Spec {
	return []*Spec{
		{name: "sismember", arity: 3, keys: oneKey, Do: on(wire.TypeSet, (*Call).lookupOne)},
		{name: "smismember", arity: -3, keys: oneKey, Do: on(wire.TypeSet, (*Call).lookupMany)},
		{name: "smembers", arity: 2, keys: oneKey, Do: on(wire.TypeSet, (*Call).smembers)},
		{name: "scard", arity: 2, keys: oneKey, Do: on(wire.TypeSet, (*Call).length)},
		{name: "srandmember", arity: -2, keys: oneKey, amplifies: true, Do: (*Call).srandMember},
		{name: "sscan", arity: -3, keys: oneKey, Do: func(c *Call) error { return c.scanCollection(wire.TypeSet) }},
		{name: "sinter", arity: -2, keys: allKeys, Do: (*Call).combineSets},
		{name: "sunion", arity: -2, keys: allKeys, Do: (*Call).combineSets},
		{name: "sdiff", arity: -2, keys: allKeys, Do: (*Call).combineSets},
		{name: "sintercard", arity: -3, keys: noKeys, moreKeys: numKeysAt(1), Do: (*Call).sinterCard},

		{name: "sadd", arity: -3, keys: oneKey, writes: true, Do: on(wire.TypeSet, (*Call).sadd)},
		{name: "srem", arity: -3, keys: oneKey, writes: true, frees: true, Do: on(wire.TypeSet, (*Call).remove)},
		{name: "spop", arity: -2, keys: oneKey, writes: true, frees: true, Do: (*Call).spop},
		{name: "smove", arity: 4, keys: twoKeys, writes: true, frees: true, Do: (*Call).smove},
		{name: "sinterstore", arity: -3, keys: allKeys, writes: true, Do: (*Call).combineSets},
		{name: "sunionstore", arity: -3, keys: allKeys, writes: true, Do: (*Call).combineSets},
		{name: "sdiffstore", arity: -3, keys: allKeys, writes: true, Do: (*Call).combineSets},
	}
}

func (c *Call) smembers(h *openCollection) error {
	c.setHeader(h.Len())
	for _, e := range h.All() {
		c.bulk(e.Key)
	}
	return nil
}

func (c *Call) srandMember() error {
	if len(c.args) > 3 {
		return syntaxError
	}
	return c.random(wire.TypeSet, "")
}

func (c *Call) sadd(h *openCollection) error {
	added := int64(0)
	slots, err := c.slots(h, c.args[2:])
	if err != nil {
		return err
	}
	for _, s := range slots.Each {
		if !s.Has {
			added++
			s.Has = true
		}
	}
	if c.number(added); added == 0 {
		return nil
	}
	return c.storeCollection(h, slots.Value(), notify.SAdd)
}

// spop executes SPOP key [count].
func (c *Call) spop() error {
	n, err := c.popCount()
	if err != nil {
		return err
	}
	h, err := c.open(c.args[1], wire.TypeSet)
	if err != nil {
		return err
	}
	indexes, picked, err := c.sample(h, n)
	switch {
	case err != nil:
		return err
	case len(c.args) == 3:
		c.setHeader(len(picked))
	case h.Len() == 0:
		c.null()
	}
	if len(picked) == 0 {
		return nil
	}
	for _, e := range picked {
		c.bulk(e.Key)
	}
	return c.storeCollection(h, h.Delete(indexes), notify.SPop)
}

func (c *Call) smove() error {
	from, err := c.get(c.args[1])
	if from == nil || err != nil {
		c.boolean(false)
		return err
	}
	source, err := c.open(c.args[1], wire.TypeSet)
	if err != nil {
		return err
	}
	target, err := c.open(c.args[2], wire.TypeSet)
	if err != nil {
		return err
	}
	slots := source.Slots(c.args[3:])
	s := slots.Each[0]
	c.boolean(s.Has)
	if !s.Has || string(c.args[1]) == string(c.args[2]) {
		return nil
	}
	s.Has = false
	if err := c.storeCollection(source, slots.Value(), notify.SRem); err != nil {
		return err
	}
	slots = target.Slots(c.args[3:])
	if s = slots.Each[0]; s.Has {
		return nil
	}
	s.Has = true
	return c.storeCollection(target, slots.Value(), notify.SAdd)
}

// combineSets executes SINTER, SUNION and SDIFF, and their STORE forms, whose first argument is the destination key.
func (c *Call) combineSets() error {
	keys := c.args[1:]
	if c.Spec.writes {
		keys = keys[1:]
	}
	sets, err := c.sources(keys, wire.TypeSet)
	if err != nil {
		return err
	}
	all := combined(c.Spec.name, sets, collection.Sum)
	if c.Spec.writes {
		return c.replace(c.args[1], wire.TypeSet, all)
	}
	c.setHeader(len(all))
	for _, e := range all {
		c.bulk(e.Key)
	}
	return nil
}

// sources opens the input sets of a union, intersection or difference. It limits the bytes to be read to maxReply,
// because a command that names one large set thousands of times would run for minutes.
func (c *Call) sources(keys [][]byte, types ...wire.Type) ([]collection.Source, error) {
	const tooMuch = staticReply("-LIMIT these sets are too large: combine fewer at a time\r\n")
	const probeBytes = 2 << 10 // the approximate number of bytes that are read to look up one member of a paged set
	sets, size := make([]collection.Source, len(keys)), 0
	for i, key := range keys {
		h, err := c.open(key, types...)
		if err != nil {
			return nil, err
		}
		if size += len(valueOf(h.old)); size > maxReply {
			return nil, tooMuch
		}
		sets[i] = collection.Source{Collection: h.Collection, Weight: 1}
	}
	// bound is the set that contains every member of the result, if there is one.
	var bound *collection.Source
	switch name := c.Spec.name; {
	case strings.Contains(name, "inter"):
		smallest := slices.MinFunc(sets, func(a, b collection.Source) int { return a.Len() - b.Len() })
		bound = &smallest
	case strings.Contains(name, "diff"):
		bound = &sets[0]
	}
	cost := combineCost(keys, sets, bound)
	for i := range sets {
		if s := &sets[i]; bound != nil && s.IsProbed(bound) {
			size += min(s.Size(), probeBytes*bound.Len())
			cost = max(cost, combineCost(keys, sets, bound)+2*orderKeyCost*bound.Len())
		} else if s.IsPaged() {
			size += s.Size()
		}
	}
	if size > maxReply {
		return nil, tooMuch
	}
	return sets, c.reserve(cost)
}

// combineCost returns how many bytes of temporary memory it takes to combine sets. The estimate covers a map and a
// slice of all members that the result could contain: those of bound, or those of all sets if bound is nil.
func combineCost(keys [][]byte, sets []collection.Source, bound *collection.Source) (size int) {
	cost := func(s collection.Source) int { return s.Size() + s.Len()*(elementCost+indexCost) }
	if bound != nil {
		return cost(*bound)
	}
	seen := make(map[string]bool)
	for i, s := range sets {
		if !seen[string(keys[i])] {
			seen[string(keys[i])] = true
			size += cost(s)
		}
	}
	return size
}

// sinterCard executes SINTERCARD numkeys key [key ...] [LIMIT limit].
func (c *Call) sinterCard() error {
	keys, rest, err := keysAt(c.args, 1, "-ERR Number of keys can't be greater than number of args\r\n")
	if err != nil {
		return err
	}
	limit, err := parseLimit(rest)
	if err != nil {
		return err
	}
	sets, err := c.sources(keys, wire.TypeSet)
	if err != nil {
		return err
	}
	c.number(int64(len(collection.Intersect(sets, collection.Sum, limit))))
	return nil
}
