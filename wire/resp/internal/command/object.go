package command

import (
	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// objectSubcommands holds the subcommands of OBJECT. They describe Redis's memory internals, so most return fixed
// replies. OBJECT ENCODING is emulated because test suites check it.
var objectSubcommands = []*Spec{
	{Name: "encoding", Arity: 3, Keys: SubcommandKey, Do: func(c *Call) error {
		return c.object(func(r *wire.Record) { c.Text(c.Settings.Encodings.of(r, c.pages(r))) })
	}},
	{Name: "refcount", Arity: 3, Keys: SubcommandKey, MetaOnly: true, Do: func(c *Call) error {
		return c.object(func(*wire.Record) { c.Number(1) })
	}},
	{Name: "idletime", Arity: 3, Keys: SubcommandKey, MetaOnly: true, Do: func(c *Call) error {
		return c.object(func(*wire.Record) { c.Number(0) }) // A record stores no time of its last use.
	}},
	{Name: "freq", Arity: 3, Keys: SubcommandKey, MetaOnly: true, Do: func(c *Call) error {
		return reply.Static("-ERR An LFU maxmemory policy is not selected, access frequency not tracked. " +
			"Please note that when switching between policies at runtime " +
			"LRU and LFU data will take some time to adjust.\r\n")
	}},
}

// object reads the key of an OBJECT or MEMORY subcommand and calls the given function to build the reply. It replies
// with null if the key does not exist.
func (c *Call) object(answer func(*wire.Record)) error {
	r, err := c.get(c.Args[2])
	if err != nil {
		return err
	}
	if r == nil {
		c.Null()
	} else {
		answer(r)
	}
	return nil
}

// MemoryUsage returns the subcommand USAGE of MEMORY, whose other subcommands describe the server.
func MemoryUsage() *Spec {
	return &Spec{Name: "usage", Arity: -3, ACL: "read", Keys: SubcommandKey, Do: func(c *Call) error {
		if len(c.Args) != 3 && (len(c.Args) != 5 || !ArgIs(c.Args[3], "SAMPLES")) {
			return reply.SyntaxError
		}
		return c.object(func(r *wire.Record) {
			size := len(r.Value)
			if r.Tree != 0 {
				size += collection.FlatSize(r.Type, r.Value, c.pages(r))
			}
			c.Number(int64(recordCost + len(c.Args[2]) + size))
		})
	}}
}

// recordCost is the approximate memory overhead of a record in bytes, excluding its key and value.
const recordCost = 100
