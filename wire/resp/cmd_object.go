package resp

import (
	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/wire"
)

// objectSubcommands holds the subcommands of OBJECT. They describe Redis's memory internals, so most return fixed
// replies. OBJECT ENCODING is emulated because test suites check it.
var objectSubcommands = newSubcommands("object",
	&tableRow{name: "encoding", arity: 3, keys: subcommandKey, do: func(c *call) error {
		return c.object(func(r *wire.Record) { c.text(c.s.encodings.of(r, c.pages(r))) })
	}},
	&tableRow{name: "refcount", arity: 3, keys: subcommandKey, metaOnly: true, do: func(c *call) error {
		return c.object(func(*wire.Record) { c.number(1) })
	}},
	&tableRow{name: "idletime", arity: 3, keys: subcommandKey, metaOnly: true, do: func(c *call) error {
		return c.object(func(*wire.Record) { c.number(0) }) // The idle time is always 0, because reads are not tracked.
	}},
	&tableRow{name: "freq", arity: 3, keys: subcommandKey, metaOnly: true, do: func(c *call) error {
		return staticReply("-ERR An LFU maxmemory policy is not selected, access frequency not tracked. " +
			"Please note that when switching between policies at runtime " +
			"LRU and LFU data will take some time to adjust.\r\n")
	}})

// object reads the key of an OBJECT or MEMORY subcommand and calls the given function to build the reply. It replies
// with null if the key does not exist.
func (c *call) object(answer func(*wire.Record)) error {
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

// memorySubcommands holds the subcommands of MEMORY.
var memorySubcommands = newSubcommands("memory",
	&tableRow{name: "stats", arity: 2, do: (*call).memoryStats},
	&tableRow{name: "purge", arity: 2, run: constant(ok)}, // Redis also does nothing unless it uses jemalloc.
	&tableRow{name: "malloc-stats", arity: 2, run: constantText("Stats not supported for the current allocator")},
	&tableRow{name: "doctor", arity: 2, run: constantText("Run dc_admin status to see the size of the data.\n")},
	&tableRow{name: "usage", arity: -3, acl: "read", keys: subcommandKey, do: func(c *call) error {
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
	}})

// recordCost is the approximate memory overhead of a record in bytes, excluding its key and value.
const recordCost = 100
