package resp

import (
	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// keyCommands returns the specs of the commands that work on keys of any type.
func keyCommands() []*Spec {
	return []*Spec{
		{name: "del", arity: -2, keys: allKeys, writes: true, frees: true, metaOnly: true, splittable: true,
			request: (*Call).plainDelete, stored: (*Call).boolean, Do: (*Call).countKeys},
		{name: "unlink", arity: -2, keys: allKeys, writes: true, frees: true, metaOnly: true, splittable: true,
			request: (*Call).plainDelete, stored: (*Call).boolean, Do: (*Call).countKeys},
		{name: "exists", arity: -2, keys: allKeys, metaOnly: true, Do: (*Call).countKeys},
		{name: "touch", arity: -2, keys: allKeys, metaOnly: true, Do: (*Call).countKeys},
		{name: "type", arity: 2, keys: oneKey, metaOnly: true, Do: (*Call).typeOf},
		{name: "rename", arity: 3, keys: twoKeys, writes: true, frees: true, Do: (*Call).rename},
		{name: "renamenx", arity: 3, keys: twoKeys, writes: true, frees: true, Do: (*Call).rename},
		{name: "copy", arity: -3, keys: twoKeys, writes: true, Do: (*Call).copy},
		{name: "dump", arity: 2, keys: oneKey, Do: (*Call).dump},
		{name: "restore", arity: -4, keys: oneKey, writes: true, metaOnly: true, blind: replaces, acl: "dangerous",
			Do: (*Call).restore},
		// MIGRATE sends RESTORE-ASKING instead of RESTORE if the source is a node of a Redis Cluster.
		{name: "restore-asking", arity: -4, keys: oneKey, writes: true, metaOnly: true, blind: replaces,
			acl: "dangerous", Do: (*Call).restore},
		{name: "move", arity: 3, keys: oneKey, writes: true, frees: true, Do: (*Call).move},

		{name: "ttl", arity: 2, keys: oneKey, metaOnly: true, Do: (*Call).ttl},
		{name: "pttl", arity: 2, keys: oneKey, metaOnly: true, Do: (*Call).ttl},
		{name: "expiretime", arity: 2, keys: oneKey, metaOnly: true, Do: (*Call).ttl},
		{name: "pexpiretime", arity: 2, keys: oneKey, metaOnly: true, Do: (*Call).ttl},
		{name: "expire", arity: -3, keys: oneKey, writes: true, frees: true, metaOnly: true, Do: (*Call).expire},
		{name: "pexpire", arity: -3, keys: oneKey, writes: true, frees: true, metaOnly: true, Do: (*Call).expire},
		{name: "expireat", arity: -3, keys: oneKey, writes: true, frees: true, metaOnly: true, Do: (*Call).expire},
		{name: "pexpireat", arity: -3, keys: oneKey, writes: true, frees: true, metaOnly: true, Do: (*Call).expire},
		{name: "persist", arity: 2, keys: oneKey, writes: true, frees: true, metaOnly: true, Do: (*Call).persist},

		{name: "object", arity: -2, Subcommands: objectSubcommands},
		{name: "keys", arity: 2, acl: "dangerous", Do: (*Call).listKeys},
		{name: "scan", arity: -2, Do: (*Call).scan},
		{name: "randomkey", arity: 1, Do: (*Call).randomKey},
		{name: "dbsize", arity: 1, Do: (*Call).dbSize},
		{name: "flushall", arity: -1, acl: "dangerous", writes: true, frees: true, Do: (*Call).flush},
		{name: "flushdb", arity: -1, acl: "dangerous", writes: true, frees: true, Do: (*Call).flush},
	}
}

// plainDelete translates a DEL or UNLINK command to the single store request r. It reports whether that is possible,
// which requires the command to have exactly one key.
func (c *Call) plainDelete(r *store.Request) bool {
	r.Op = store.Erase
	return len(c.args) == 2
}

// countKeys executes EXISTS, TOUCH, DEL and UNLINK. It replies with the number of keys that exist; DEL and UNLINK also
// delete those keys.
func (c *Call) countKeys() error {
	n := 0
	for _, key := range c.args[1:] {
		r, err := c.getMeta(key)
		if err != nil {
			return err
		}
		if r == nil {
			continue
		}
		if n++; c.Spec.writes {
			if err := c.put(key, nil, notify.Del); err != nil {
				return err
			}
		}
	}
	c.sum(n)
	return nil
}

// sum replies with n, the number of keys or elements that the command has counted. A reply of 0 is recorded as a miss
// in the statistics.
func (c *Call) sum(n int) {
	c.number(int64(n))
	if c.outcome = wire.OK; n == 0 {
		c.outcome = wire.NotOK
	}
}

func (c *Call) typeOf() error {
	r, err := c.getMeta(c.args[1])
	if err != nil {
		return err
	}
	if r == nil {
		c.status("none")
	} else {
		c.status(r.Type.String())
	}
	return nil
}

// rename executes RENAME and RENAMENX, whose arguments are "key newkey".
func (c *Call) rename() error {
	from, to := c.args[1], c.args[2]
	r, err := c.get(from)
	if err != nil {
		return err
	}
	if r == nil {
		return noSuchKey
	}
	nx := c.is("renamenx")
	if nx {
		if old, err := c.getMeta(to); old != nil || err != nil {
			c.boolean(false)
			return err
		}
	}
	if string(from) != string(to) {
		if err := c.put(from, nil); err != nil {
			return err
		}
		c.tx.MarkMoved(store.Name{DB: c.db, Key: string(from)})
		if err := c.putAnySize(to, withSameExpiry(r), notify.New); err != nil {
			return err
		}
		c.notify(from, notify.RenameFrom)
		c.notify(to, notify.RenameTo)
	}
	if nx {
		c.boolean(true)
	} else {
		c.ok()
	}
	return nil
}

// copy executes COPY source destination [DB db] [REPLACE].
func (c *Call) copy() error {
	from, to, db, replace := c.db, c.db, c.db, false
	for rest := c.args[3:]; len(rest) > 0; rest = rest[1:] {
		switch {
		case is(rest[0], "REPLACE"):
			replace = true
		case is(rest[0], "DB") && len(rest) > 1:
			var err error
			if to, err = databaseOf(rest[1]); err != nil {
				return err
			}
			rest = rest[1:]
		default:
			return syntaxError
		}
	}
	if from == to && string(c.args[1]) == string(c.args[2]) {
		return sameObject
	}
	r, err := c.get(c.args[1])
	if r == nil || err != nil {
		c.boolean(false)
		return err
	}
	defer func() { c.db = db }()
	c.db = to
	if !replace {
		if old, err := c.getMeta(c.args[2]); old != nil || err != nil {
			c.boolean(false)
			return err
		}
	}
	c.db = from
	if r, err = c.flat(r); err != nil {
		return err
	}
	c.db = to
	c.boolean(true)
	return c.putCopy(c.args[2], withSameExpiry(r), 0, notify.New, notify.CopyTo)
}

// move executes MOVE key db.
func (c *Call) move() error {
	from := c.db
	to, err := databaseOf(c.args[2])
	if err != nil {
		return err
	}
	if from == to {
		return sameObject
	}
	r, err := c.get(c.args[1])
	if r == nil || err != nil {
		c.boolean(false)
		return err
	}
	defer func() { c.db = from }()
	c.db = to
	if old, err := c.getMeta(c.args[1]); old != nil || err != nil {
		c.boolean(false)
		return err
	}
	c.db = from
	if r, err = c.flat(r); err != nil {
		return err
	}
	c.db = to
	c.boolean(true)
	if err := c.putCopy(c.args[1], withSameExpiry(r), len(r.Value)); err != nil {
		return err
	}
	c.db = from
	err = c.put(c.args[1], nil, notify.MoveFrom)
	c.db = to
	c.notify(c.args[1], notify.MoveTo)
	return err
}

const (
	noSuchKey  = staticReply("-ERR no such key\r\n")
	sameObject = staticReply("-ERR source and destination objects are the same\r\n")
)

// flush executes FLUSHALL and FLUSHDB. Function libraries survive the flush, and the ASYNC and SYNC options make no
// difference.
func (c *Call) flush() error {
	switch {
	case len(c.args) > 2 || len(c.args) == 2 && !is(c.args[1], "ASYNC") && !is(c.args[1], "SYNC"):
		return syntaxError
	case !c.Settings.AllowFlush:
		return noFlush
	}
	var functions *wire.Record
	if c.db == functionsName.DB || c.is("flushall") {
		var err error
		if functions, err = c.keepFunctions(); err != nil {
			return err
		}
	}
	for db := range uint8(wire.Databases) {
		if db == c.db || c.is("flushall") {
			if err := c.tx.Empty(db); err != nil {
				return err
			}
		}
	}
	c.ok()
	if functions != nil {
		return c.tx.Put(functionsName, functions)
	}
	return nil
}

// functionsName is the internal key under which all Redis function libraries (FUNCTION LOAD) are stored. Its value is a
// hash from library name to source code.
//
// Using a single key lets all nodes see a change atomically, and lets FCALL read the libraries in the same transaction
// as its other keys. Loading a library fails while any node runs distcache's first release, which cannot store hashes.
var functionsName = store.Name{Key: internalkey.Functions}

// keepFunctions reads the record that holds the code loaded with FUNCTION LOAD. It returns nil if there is none.
// FLUSHDB and FLUSHALL write this record back, so that Redis functions survive a flush.
//
// The read is part of the flush's transaction. If another client loads a function meanwhile, the flush detects the
// conflict and does not overwrite that function.
func (c *Call) keepFunctions() (*wire.Record, error) {
	if err := c.tx.Fetch([]store.Name{functionsName}, true); err != nil {
		return nil, err
	}
	// A store without atomic transactions runs distcache's first release, and so holds no Redis functions. Skip the
	// read, because such a store rejects a flush that depends on a read.
	//
	// Inside MULTI that rejection is wanted: it makes the server execute the queued commands one at a time, in order.
	if !c.tx.Atomic() && !c.InMulti {
		return nil, nil
	}
	return c.tx.Get(functionsName)
}
