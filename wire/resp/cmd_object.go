package resp

import (
	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/wire"
)

// objectSubcommands holds the subcommands of OBJECT. They describe Redis's memory internals, so most return fixed
// replies. OBJECT ENCODING is emulated because test suites check it.
var objectSubcommands = []*Spec{
	{name: "encoding", arity: 3, keys: subcommandKey, Do: func(c *Call) error {
		return c.object(func(r *wire.Record) { c.text(c.Settings.Encodings.of(r, c.pages(r))) })
	}},
	{name: "refcount", arity: 3, keys: subcommandKey, metaOnly: true, Do: func(c *Call) error {
		return c.object(func(*wire.Record) { c.number(1) })
	}},
	{name: "idletime", arity: 3, keys: subcommandKey, metaOnly: true, Do: func(c *Call) error {
		return c.object(func(*wire.Record) { c.number(0) }) // The idle time is always 0, because reads are not tracked.
	}},
	{name: "freq", arity: 3, keys: subcommandKey, metaOnly: true, Do: func(c *Call) error {
		return staticReply("-ERR An LFU maxmemory policy is not selected, access frequency not tracked. " +
			"Please note that when switching between policies at runtime " +
			"LRU and LFU data will take some time to adjust.\r\n")
	}},
}

// object reads the key of an OBJECT or MEMORY subcommand and calls the given function to build the reply. It replies
// with null if the key does not exist.
func (c *Call) object(answer func(*wire.Record)) error {
	r, err := c.get(c.args[2])
	if err != nil {
		return err
	}
	if r == nil {
		c.null()
	} else {
		answer(r)
	}
	return nil
}

// MemoryUsage returns the subcommand USAGE of MEMORY, whose other subcommands describe the server.
func MemoryUsage() *Spec {
	return &Spec{name: "usage", arity: -3, acl: "read", keys: subcommandKey, Do: func(c *Call) error {
		if len(c.args) != 3 && (len(c.args) != 5 || !is(c.args[3], "SAMPLES")) {
			return syntaxError
		}
		return c.object(func(r *wire.Record) {
			size := len(r.Value)
			if r.Tree != 0 {
				size += collection.FlatSize(r.Type, r.Value, c.pages(r))
			}
			c.number(int64(recordCost + len(c.args[2]) + size))
		})
	}}
}

// recordCost is the approximate memory overhead of a record in bytes, excluding its key and value.
const recordCost = 100
