package command

import (
	"cmp"
	"math"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// xinfoSubcommands holds the subcommands of XINFO.
var xinfoSubcommands = []*Spec{
	{Name: "stream", Arity: -3, Keys: SubcommandKey, Do: (*Call).streamInfo},
	{Name: "groups", Arity: 3, Keys: SubcommandKey, Do: (*Call).groupsInfo},
	{Name: "consumers", Arity: 4, Keys: SubcommandKey, Do: (*Call).consumersInfo},
}

// xinfoHelp holds the lines of the reply to XINFO HELP.
var xinfoHelp = []string{
	"CONSUMERS <key> <groupname>",
	"    Show consumers of <groupname>.",
	"GROUPS <key>",
	"    Show the stream consumer groups.",
	"STREAM <key> [FULL [COUNT <count>]",
	"    Show information about the stream.",
}

// streamForInfo returns the stream that an XINFO subcommand names, or an error reply if the key does not exist.
func (c *Call) streamForInfo() (*openStream, error) {
	s, err := c.stream(c.Args[2])
	if err == nil && s.old == nil {
		err = noSuchKey
	}
	return s, err
}

// The following methods append one name-value pair to an XINFO reply.

func (c *Call) field(name string, n int64) {
	c.Text(name)
	c.Number(n)
}

func (c *Call) idField(name string, id collection.ID) {
	c.Text(name)
	c.id(id)
}

// optionalField appends name and the integer n to the reply. It appends null instead of n if known is false.
func (c *Call) optionalField(name string, n int64, known bool) {
	c.Text(name)
	if known {
		c.Number(n)
	} else {
		c.Null()
	}
}

// streamInfo executes XINFO STREAM key [FULL [COUNT count]].
func (c *Call) streamInfo() error {
	s, err := c.streamForInfo()
	if err != nil {
		return err
	}
	options, count := c.Args[3:], int64(10)
	switch {
	case len(options) == 0:
	case len(options) == 2, len(options) > 3, !ArgIs(options[0], "FULL"),
		len(options) == 3 && !ArgIs(options[1], "COUNT"):
		return reply.BadSubcommand(c.Args)
	case len(options) == 3:
		var isNumber bool
		if count, isNumber = ParseInt(options[2]); !isNumber {
			return reply.NotInteger
		} else if count < 0 {
			count = 10
		}
	}
	if len(options) > 0 {
		c.MapHeader(9)
	} else {
		c.MapHeader(10)
	}
	nodes := int64(0) // number of radix tree nodes in which Redis would store the entries
	if n := int64(s.Len()); n > 0 {
		nodes = 1 + (n-1)/c.Settings.Encodings.streamNodeEntries()
	}
	c.field("length", int64(s.Len()))
	c.field("radix-tree-keys", nodes)
	c.field("radix-tree-nodes", nodes+1)
	c.idField("last-generated-id", s.Last)
	c.idField("max-deleted-entry-id", s.Deleted)
	c.field("entries-added", int64(s.Added))
	c.idField("recorded-first-entry-id", s.First())
	if len(options) > 0 {
		c.Text("entries")
		if err := c.entryRange(s, collection.ID{}, collection.MaxID, count, false); err != nil {
			return err
		}
		c.Text("groups")
		c.Array(len(s.Groups))
		for _, g := range s.Groups {
			if err := c.fullGroup(s, g, count); err != nil {
				return err
			}
		}
		return nil
	}
	c.field("groups", int64(len(s.Groups)))
	for _, name := range []string{"first-entry", "last-entry"} {
		c.Text(name)
		if all := s.Range(collection.ID{}, collection.MaxID, 1, name == "last-entry"); len(all) > 0 {
			c.entry(all[0])
		} else {
			c.Null()
		}
	}
	return nil
}

// position appends the read position of consumer group g to an XINFO reply: the fields last-delivered-id, entries-read
// and lag.
func (c *Call) position(s *openStream, g *collection.Group) {
	c.idField("last-delivered-id", g.Last)
	c.optionalField("entries-read", g.Read, g.Read != collection.Unknown)
	lag, known := s.Lag(g)
	c.optionalField("lag", lag, known)
}

// fullGroup appends the description of consumer group g for XINFO STREAM FULL. It lists up to count pending entries for
// the group and for each consumer. A count of 0 means all.
func (c *Call) fullGroup(s *openStream, g *collection.Group, count int64) error {
	defer c.ReleaseScratch(c.Scratch)
	q := pendingQuery{to: collection.MaxID, limit: cmp.Or(count, math.MaxInt64)}
	pending, err := c.pendingRange(s, g, q)
	if err != nil {
		return err
	}
	c.MapHeader(7)
	c.Text("name")
	c.Bulk(g.Name)
	c.position(s, g)
	c.field("pel-count", int64(g.PendingLen()))
	c.pending(pending, true)
	// A flat stream has no index by consumer, so distribute its pending entries in one pass.
	if !s.IsPaged() {
		pending = g.Pending()
	}
	each := make(map[*collection.Consumer][]collection.Pending)
	for _, p := range pending {
		if int64(len(each[p.Consumer])) < q.limit {
			each[p.Consumer] = append(each[p.Consumer], p)
		}
	}
	counts := g.PendingCounts()
	c.Text("consumers")
	c.Array(len(g.Consumers))
	for _, consumer := range g.Consumers {
		own := each[consumer]
		q.only = consumer
		if int64(len(own)) < min(q.limit, int64(counts[consumer])) {
			if own, err = c.pendingRange(s, g, q); err != nil {
				return err
			}
		}
		c.MapHeader(4)
		c.Text("name")
		c.Bulk(consumer.Name)
		c.field("seen-time", consumer.Seen)
		c.field("pel-count", int64(counts[consumer]))
		c.pending(own, false)
	}
	return nil
}

// pending appends the "pending" field of XINFO STREAM FULL, which lists the given entries. If the boolean parameter is
// true, each entry includes its consumer's name.
func (c *Call) pending(all []collection.Pending, whose bool) {
	c.Text("pending")
	c.Array(len(all))
	for _, p := range all {
		if whose {
			c.Array(4)
			c.id(p.ID)
			c.Bulk(p.Consumer.Name)
		} else {
			c.Array(3)
			c.id(p.ID)
		}
		c.Number(p.Delivered)
		c.Number(p.Times)
	}
}

func (c *Call) groupsInfo() error {
	s, err := c.streamForInfo()
	if err != nil {
		return err
	}
	c.Array(len(s.Groups))
	for _, g := range s.Groups {
		c.MapHeader(6)
		c.Text("name")
		c.Bulk(g.Name)
		c.field("consumers", int64(len(g.Consumers)))
		c.field("pending", int64(g.PendingLen()))
		c.position(s, g)
	}
	return nil
}

func (c *Call) consumersInfo() error {
	s, err := c.streamForInfo()
	if err != nil {
		return err
	}
	g, err := c.groupOf(s)
	if err != nil {
		return err
	}
	counts := g.PendingCounts()
	c.Array(len(g.Consumers))
	for _, consumer := range g.Consumers {
		c.MapHeader(3)
		c.Text("name")
		c.Bulk(consumer.Name)
		c.field("pending", int64(counts[consumer]))
		c.field("idle", max(0, c.now()-consumer.Seen))
	}
	return nil
}
