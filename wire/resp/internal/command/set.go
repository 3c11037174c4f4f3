package command

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// setCommands returns the specs of the commands for sets.
func setCommands() []*Spec {
	return []*Spec{
		{Name: "sismember", Arity: 3, Keys: OneKey, Do: on(wire.TypeSet, (*Call).lookupOne)},
		{Name: "smismember", Arity: -3, Keys: OneKey, Do: on(wire.TypeSet, (*Call).lookupMany)},
		{Name: "smembers", Arity: 2, Keys: OneKey, Do: on(wire.TypeSet, (*Call).smembers)},
		{Name: "scard", Arity: 2, Keys: OneKey, Do: on(wire.TypeSet, (*Call).length)},
		{Name: "srandmember", Arity: -2, Keys: OneKey, Amplifies: true, Do: (*Call).srandMember},
		{Name: "sscan", Arity: -3, Keys: OneKey, Do: func(c *Call) error { return c.scanCollection(wire.TypeSet) }},
		{Name: "sinter", Arity: -2, Keys: AllKeys, Do: (*Call).combineSets},
		{Name: "sunion", Arity: -2, Keys: AllKeys, Do: (*Call).combineSets},
		{Name: "sdiff", Arity: -2, Keys: AllKeys, Do: (*Call).combineSets},
		{Name: "sintercard", Arity: -3, Keys: NoKeys, MoreKeys: NumKeysAt(1), Do: (*Call).sinterCard},

		{Name: "sadd", Arity: -3, Keys: OneKey, Writes: true, Do: on(wire.TypeSet, (*Call).sadd)},
		{Name: "srem", Arity: -3, Keys: OneKey, Writes: true, Frees: true, Do: on(wire.TypeSet, (*Call).remove)},
		{Name: "spop", Arity: -2, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).spop},
		{Name: "smove", Arity: 4, Keys: TwoKeys, Writes: true, Frees: true, Do: (*Call).smove},
		{Name: "sinterstore", Arity: -3, Keys: AllKeys, Writes: true, Do: (*Call).combineSets},
		{Name: "sunionstore", Arity: -3, Keys: AllKeys, Writes: true, Do: (*Call).combineSets},
		{Name: "sdiffstore", Arity: -3, Keys: AllKeys, Writes: true, Do: (*Call).combineSets},
	}
}

func (c *Call) smembers(h *openCollection) error {
	c.SetHeader(h.Len())
	for _, e := range h.All() {
		c.Bulk(e.Key)
	}
	return nil
}

func (c *Call) srandMember() error {
	if len(c.Args) > 3 {
		return reply.SyntaxError
	}
	return c.random(wire.TypeSet, "")
}

func (c *Call) sadd(h *openCollection) error {
	added := int64(0)
	slots, err := c.slots(h, c.Args[2:])
	if err != nil {
		return err
	}
	for _, s := range slots.Each {
		if !s.Has {
			added++
			s.Has = true
		}
	}
	c.Number(added)
	if added == 0 {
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
	h, err := c.open(c.Args[1], wire.TypeSet)
	if err != nil {
		return err
	}
	indexes, picked, err := c.sample(h, n)
	switch {
	case err != nil:
		return err
	case len(c.Args) == 3:
		c.SetHeader(len(picked))
	case h.Len() == 0:
		c.Null()
	}
	if len(picked) == 0 {
		return nil
	}
	for _, e := range picked {
		c.Bulk(e.Key)
	}
	return c.storeCollection(h, h.Delete(indexes), notify.SPop)
}

func (c *Call) smove() error {
	from, err := c.get(c.Args[1])
	if from == nil || err != nil {
		c.Boolean(false)
		return err
	}
	source, err := c.open(c.Args[1], wire.TypeSet)
	if err != nil {
		return err
	}
	target, err := c.open(c.Args[2], wire.TypeSet)
	if err != nil {
		return err
	}
	slots := source.Slots(c.Args[3:])
	s := slots.Each[0]
	c.Boolean(s.Has)
	if !s.Has || string(c.Args[1]) == string(c.Args[2]) {
		return nil
	}
	s.Has = false
	if err := c.storeCollection(source, slots.Value(), notify.SRem); err != nil {
		return err
	}
	slots = target.Slots(c.Args[3:])
	if s = slots.Each[0]; s.Has {
		return nil
	}
	s.Has = true
	return c.storeCollection(target, slots.Value(), notify.SAdd)
}

// combineSets executes SINTER, SUNION and SDIFF, and their STORE forms, whose first argument is the destination key.
func (c *Call) combineSets() error {
	keys := c.Args[1:]
	if c.Spec.Writes {
		keys = keys[1:]
	}
	sets, err := c.sources(keys, wire.TypeSet)
	if err != nil {
		return err
	}
	all := combined(c.Spec.Name, sets, collection.Sum)
	if c.Spec.Writes {
		return c.replace(c.Args[1], wire.TypeSet, all)
	}
	c.SetHeader(len(all))
	for _, e := range all {
		c.Bulk(e.Key)
	}
	return nil
}

// sources opens the input sets of a union, intersection or difference. It limits the bytes to be read to MaxReply,
// because a command that names one large set thousands of times would run for minutes.
func (c *Call) sources(keys [][]byte, types ...wire.Type) ([]collection.Source, error) {
	const tooMuch = reply.Static("-LIMIT these sets are too large: combine fewer at a time\r\n")
	const probeBytes = 2 << 10 // the approximate number of bytes that are read to look up one member of a paged set
	sets, size := make([]collection.Source, len(keys)), 0
	for i, key := range keys {
		h, err := c.open(key, types...)
		if err != nil {
			return nil, err
		}
		size += len(valueOf(h.old))
		if size > MaxReply {
			return nil, tooMuch
		}
		sets[i] = collection.Source{Collection: h.Collection, Weight: 1}
	}
	// bound is the set that contains every member of the result, if there is one.
	var bound *collection.Source
	switch name := c.Spec.Name; {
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
		if size > MaxReply { // The sum of all sets could overflow on a 32-bit system.
			return nil, tooMuch
		}
	}
	return sets, c.Reserve(cost)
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
	keys, rest, err := keysAt(c.Args, 1, "-ERR Number of keys can't be greater than number of args\r\n")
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
	c.Number(int64(len(collection.Intersect(sets, collection.Sum, limit))))
	return nil
}
