package resp

import "github.com/distcache/distcache/wire"

// objectSubcommands are those of OBJECT. They are about Redis' memory, but for the encoding, which tests look at.
var objectSubcommands = newSubcommands("object",
	&command{name: "encoding", arity: 3, keys: subcommandKey, do: func(c *call) error {
		return c.object(func(r *wire.Record) { c.text(c.s.encodings.of(r)) })
	}},
	&command{name: "refcount", arity: 3, keys: subcommandKey, metaOnly: true, do: func(c *call) error {
		return c.object(func(*wire.Record) { c.number(1) })
	}},
	&command{name: "idletime", arity: 3, keys: subcommandKey, metaOnly: true, do: func(c *call) error {
		return c.object(func(*wire.Record) { c.number(0) }) // nobody takes note of reads
	}},
	&command{name: "freq", arity: 3, keys: subcommandKey, metaOnly: true, do: func(c *call) error {
		return staticReply("-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that " +
			"when switching between policies at runtime LRU and LFU data will take some time to adjust.\r\n")
	}})

// object answers about a record, or with null if there is none.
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

// memorySubcommands are those of MEMORY.
var memorySubcommands = newSubcommands("memory",
	&command{name: "usage", arity: -3, acl: "read", keys: subcommandKey, do: func(c *call) error {
		if len(c.args) != 3 && (len(c.args) != 5 || !is(c.args[3], "SAMPLES")) {
			return syntaxError
		}
		return c.object(func(r *wire.Record) { c.number(int64(recordCost + len(c.args[2]) + len(r.Value))) })
	}})

// recordCost is about how many bytes of memory a record takes besides its key and its value.
const recordCost = 100
