package resp

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// errType is the reply to a command whose key holds a value of the wrong type.
const errType = staticReply("-WRONGTYPE Operation against a key holding the wrong kind of value\r\n")

// checkKey returns an error reply if key is too long or reserved for distcache's internal use. It returns "" for
// a valid key.
func checkKey(key []byte) staticReply {
	switch {
	case len(key) > wire.MaxWideKey:
		return badKey
	case store.IsOwn(key):
		return "-FORBIDDEN this key is distcache's own\r\n"
	}
	return ""
}

// name returns the store name of key in the selected database. It returns an error reply if the key is invalid or
// reserved.
func (c *call) name(key []byte) (store.Name, error) {
	if refused := checkKey(key); refused != "" {
		return store.Name{}, refused
	}
	return store.Name{DB: c.db, Key: string(key)}, nil
}

// get returns the record for key, including its value, or nil if the key does not exist. The caller must not modify the
// record or the value. If types are given and the record has none of them, get returns a WRONGTYPE error.
func (c *call) get(key []byte, types ...wire.Type) (*wire.Record, error) {
	r, err := c.find(key, true)
	if err == nil && r != nil && len(types) > 0 && !slices.Contains(types, r.Type) {
		return nil, errType
	}
	return r, err
}

// getMeta returns the record for key, or nil if the key does not exist. The record may have any type, and its value may
// be omitted.
func (c *call) getMeta(key []byte) (*wire.Record, error) { return c.find(key, false) }

func (c *call) find(key []byte, value bool) (r *wire.Record, err error) {
	switch {
	case c.tx != nil:
		// One command may look up the same large value thousands of times. To stop it once its deadline has passed,
		// check the deadline on every 16th lookup.
		if c.lookups++; c.lookups%16 == 0 && c.tx.Context().Err() != nil {
			return nil, wire.Disconnected
		}
		n, err := c.name(key)
		if err != nil {
			return nil, err
		}
		if value {
			r, err = c.tx.Get(n)
		} else {
			r, err = c.tx.Look(n)
		}
		if err != nil {
			return nil, err
		}
	case c.found.Version != 0:
		r = &c.found
	}
	if c.outcome = wire.OK; r == nil {
		c.outcome = wire.NotOK
	} else if size := len(r.Value); value && c.command.writes && size > c.copied {
		// A write command copies the value in order to modify it. Reserve twice the value's size, minus what was
		// already reserved for an earlier value.
		if err := c.reserve(2 * (size - c.copied)); err != nil {
			return nil, err
		}
		c.copied = size
	}
	return r, nil
}

// put stores r under key, or deletes the key if r is nil. To update an existing record and keep its TTL, pass a
// modified copy of that record. events are the write's keyspace notifications.
func (c *call) put(key []byte, r *wire.Record, events ...notify.Code) error {
	if r != nil && len(r.Value) > c.s.cfg.MaxValue {
		return tooLarge
	}
	return c.putAnySize(key, r, events...)
}

// putAnySize is like put but does not enforce Config.MaxValue. Use it if the size has been checked already, or to store
// an existing value again.
func (c *call) putAnySize(key []byte, r *wire.Record, events ...notify.Code) error {
	n, err := c.name(key)
	if err != nil {
		return err
	}
	c.outcome = wire.OK
	if err := c.tx.Put(n, r); err != nil {
		return err
	}
	if c.tx.Notify(n, events...); c.s.tracking.clock.Load() != nil {
		c.noteWrite(n.Key, r)
	}
	return nil
}

// deleteKey deletes key if it exists, with the keyspace notification "del".
func (c *call) deleteKey(key []byte) error {
	if old, err := c.getMeta(key); old == nil || err != nil {
		c.outcome = wire.OK
		return err
	}
	return c.put(key, nil, notify.Del)
}

// notify sends keyspace notifications about key, which the command has read or written, when the command is committed.
func (c *call) notify(key []byte, events ...notify.Code) {
	c.tx.Notify(store.Name{DB: c.db, Key: string(key)}, events...)
}

// namesake returns the keyspace notification that has the command's name.
func (c *call) namesake() notify.Code { return notify.OfCommand(c.command.name) }

// execute runs the command's handler and appends the reply to c.out. If the handler rejects the command, execute rolls
// back its writes, appends the error reply and returns nil. It returns an error only if the store failed or the command
// must wait for memory.
func (c *call) execute() error {
	from, mark, taken := len(c.out), 0, c.replyCharged
	if c.tx != nil {
		mark = c.tx.Mark()
	}
	c.replyFull, c.outcome, c.copied = false, wire.OK, 0
	if c.tracked != nil {
		c.noteReads()
	}
	scratch, written := c.scratch, c.tracked.savepoint()
	err := c.handle()
	c.releaseScratch(scratch)
	if c.starved {
		return budget.ErrBusy
	}
	if c.replyFull && err == nil {
		err = replyTooLarge
	}
	if err == nil {
		if c.tx != nil {
			c.tx.Keep()
		}
		return nil
	}
	refused, is := replyForError(err)
	if !is {
		return err
	}
	if c.outcome = wire.DataRange; c.tx != nil {
		c.tx.Undo(mark)
		c.tracked.rollBack(written)
	}
	if c.replyCharged > taken {
		c.releaseReply(taken)
		c.out = slices.Clone(c.out[:from])
	}
	c.out = append(c.out[:from], refused...)
	return nil
}

// replyForError converts an error from a command handler to an error reply. The boolean result is false if err does not
// reject the command, but reports another problem, such as a store failure.
func replyForError(err error) (refused staticReply, is bool) {
	switch {
	case errors.As(err, &refused):
		return refused, true
	case errors.Is(err, keyspace.ErrMemoryLimit):
		return replyTooLarge, true
	case err == keyspace.ErrKeyLength:
		return keyNotYet, true
	case err == collection.ErrCorrupt, err == collection.ErrMissingPage:
		return corruptValue, true
	case err == keyspace.ErrNoMessages:
		return noFeed, true
	case err == collection.ErrTooLarge:
		return collectionFull, true
	case err == wire.DataRange:
		return tooLarge, true
	}
	return "", false
}

// names appends the command's valid keys to names, so that they can be locked and prefetched before the command runs.
// It appends nothing for a command that overwrites its keys without reading them.
func (c *call) names(names []store.Name) []store.Name {
	if c.command.blind != nil && c.command.blind(c.args) {
		return names
	}
	for _, i := range c.command.keysOf(c.args) {
		if checkKey(c.args[i]) == "" {
			names = append(names, store.Name{DB: c.db, Key: string(c.args[i])})
		}
	}
	return names
}

// The following methods append to the reply, in the RESP version that the client has chosen.

func (c *call) ok()             { c.out = append(c.out, ok...) }
func (c *call) null()           { c.out = c.appendNull(c.out) }
func (c *call) nullArray()      { c.out = c.appendNullArray(c.out) }
func (c *call) text(s string)   { c.bulk([]byte(s)) }
func (c *call) status(s string) { c.out = append(append(append(c.out, '+'), s...), "\r\n"...) }

// array appends the header of an array to the reply. The caller must then append n elements.
func (c *call) array(n int) {
	c.prepareReply(n)
	c.out = appendHeader(c.out, '*', n)
}

// mapHeader appends the header of a map to the reply. The caller must then append n key-value pairs.
func (c *call) mapHeader(n int) { c.out = c.appendMap(c.out, n) }

func (c *call) number(n int64) {
	if c.fits(0) {
		c.out = appendHeader(c.out, ':', n)
	}
}

func (c *call) bulk(b []byte) {
	if c.fits(len(b)) {
		c.out = appendBulk(c.out, b)
	}
}

// boolean appends the integer 1 for true or 0 for false. A false reply is counted as a miss in the statistics.
func (c *call) boolean(b bool) {
	if b {
		c.out = append(c.out, one...)
		return
	}
	c.out = append(c.out, zero...)
	c.outcome = wire.NotOK
}

// is reports whether the command being executed has the given lower-case name. Handlers that serve several commands use
// it to tell them apart.
func (c *call) is(name string) bool { return c.command.name == name }

// setHeader appends the header of a set of n elements. RESP2 has no sets, so RESP2 clients get an array.
func (c *call) setHeader(n int) {
	c.prepareReply(n)
	kind := byte('*')
	if c.resp3 {
		kind = '~'
	}
	c.out = appendHeader(c.out, kind, n)
}

// float appends f as a RESP3 double, or as a bulk string for RESP2 clients.
func (c *call) float(f float64) {
	if !c.resp3 {
		c.text(formatFloat(f))
		return
	}
	c.out = append(append(append(c.out, ','), formatFloat(f)...), "\r\n"...)
}

// formatFloat formats f as Redis does: with up to 17 significant digits, or as "inf" or "-inf".
func formatFloat(f float64) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return strconv.FormatFloat(f, 'g', 17, 64)
}
