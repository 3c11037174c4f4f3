package command

import (
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// combineSorted executes the union, intersection and difference commands for sorted sets. The input keys may also hold
// plain sets.
//
//	ZUNION|ZINTER|ZDIFF numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]
//	ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE destination numkeys key ... [options]
//	ZINTERCARD numkeys key ... [LIMIT limit]
func (c *Call) combineSorted() error {
	name, at := c.Spec.Name, 1
	if c.Spec.Writes {
		at = 2
	}
	n, isNumber := ParseInt(c.Args[at])
	keys := c.Args[at+1:]
	switch {
	case !isNumber:
		return reply.NotInteger
	case n < 1:
		return reply.Static("-ERR at least 1 input key is needed for '" + name + "' command\r\n")
	case n > int64(len(keys)):
		return reply.SyntaxError
	}
	keys, rest := keys[:n], keys[n:]
	sets, err := c.sources(keys, wire.TypeSortedSet, wire.TypeSet)
	if err != nil {
		return err
	}
	if name == "zintercard" {
		limit, err := parseLimit(rest)
		if err != nil {
			return err
		}
		c.Number(int64(len(collection.Intersect(sets, collection.Sum, limit))))
		return nil
	}
	aggregate, scores, err := c.combineOptions(sets, rest)
	if err != nil {
		return err
	}
	all := combined(name, sets, aggregate)
	if c.Spec.Writes {
		return c.replace(c.Args[1], wire.TypeSortedSet, all)
	}
	slices.SortFunc(all, collection.Compare)
	c.elements(wire.TypeSortedSet, all, scores, c.RESP3)
	return nil
}

// combined returns the union, intersection or difference of sets. The command name, such as "sunion" or "zinterstore",
// selects the operation.
func combined(name string, sets []collection.Source, aggregate func(a, b float64) float64) []collection.Element {
	switch {
	case strings.Contains(name, "union"):
		return collection.Union(sets, aggregate)
	case strings.Contains(name, "inter"):
		return collection.Intersect(sets, aggregate, 0)
	}
	return collection.Subtract(sets)
}

// combineOptions parses the WEIGHTS, AGGREGATE and WITHSCORES options in rest. It stores the weights in sets.
func (c *Call) combineOptions(sets []collection.Source, rest [][]byte) (aggregate func(a, b float64) float64,
	scores bool, err error) {
	aggregate = collection.Sum
	differs := strings.HasPrefix(c.Spec.Name, "zdiff")
	for len(rest) > 0 {
		switch {
		case ArgIs(rest[0], "WEIGHTS") && !differs && len(rest) > len(sets):
			for i := range sets {
				var isNumber bool
				if sets[i].Weight, isNumber = parseFloat(rest[1+i]); !isNumber {
					return nil, false, reply.Static("-ERR weight value is not a float\r\n")
				}
			}
			rest = rest[len(sets):]
		case ArgIs(rest[0], "AGGREGATE") && !differs && len(rest) > 1:
			rest = rest[1:]
			switch {
			case ArgIs(rest[0], "SUM"):
				aggregate = collection.Sum
			case ArgIs(rest[0], "MIN"):
				aggregate = collection.Min
			case ArgIs(rest[0], "MAX"):
				aggregate = collection.Max
			default:
				return nil, false, reply.SyntaxError
			}
		case ArgIs(rest[0], "WITHSCORES") && !c.Spec.Writes:
			scores = true
		default:
			return nil, false, reply.SyntaxError
		}
		rest = rest[1:]
	}
	return aggregate, scores, nil
}
