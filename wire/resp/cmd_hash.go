package resp

import (
	"errors"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
)

// hashCommands returns the specs of the commands for hashes.
func hashCommands() []*Spec {
	return []*Spec{
		{name: "hget", arity: 3, keys: oneKey, Do: on(wire.TypeHash, (*Call).lookupOne)},
		{name: "hmget", arity: -3, keys: oneKey, amplifies: true, Do: on(wire.TypeHash, (*Call).lookupMany)},
		{name: "hgetall", arity: 2, keys: oneKey, Do: on(wire.TypeHash, (*Call).hgetall)},
		{name: "hkeys", arity: 2, keys: oneKey, Do: on(wire.TypeHash, (*Call).hkeys)},
		{name: "hvals", arity: 2, keys: oneKey, Do: on(wire.TypeHash, (*Call).hkeys)},
		{name: "hlen", arity: 2, keys: oneKey, Do: on(wire.TypeHash, (*Call).length)},
		{name: "hstrlen", arity: 3, keys: oneKey, Do: on(wire.TypeHash, (*Call).hstrlen)},
		{name: "hexists", arity: 3, keys: oneKey, Do: on(wire.TypeHash, (*Call).has)},
		{name: "hrandfield", arity: -2, keys: oneKey, amplifies: true,
			Do: func(c *Call) error { return c.random(wire.TypeHash, "WITHVALUES") }},
		{name: "hscan", arity: -3, keys: oneKey, Do: func(c *Call) error { return c.scanCollection(wire.TypeHash) }},

		{name: "hset", arity: -4, keys: oneKey, writes: true, Do: (*Call).hset},
		{name: "hmset", arity: -4, keys: oneKey, writes: true, Do: (*Call).hset},
		{name: "hsetnx", arity: 4, keys: oneKey, writes: true, Do: on(wire.TypeHash, (*Call).hsetNX)},
		{name: "hdel", arity: -3, keys: oneKey, writes: true, frees: true, Do: on(wire.TypeHash, (*Call).remove)},
		{name: "hincrby", arity: 4, keys: oneKey, writes: true, Do: (*Call).hincrBy},
		{name: "hincrbyfloat", arity: 4, keys: oneKey, writes: true, Do: (*Call).hincrByFloat},
	}
}

func (c *Call) hgetall(h *openCollection) error {
	const head = 8 // typical size in bytes of the RESP framing around a bulk string
	size := h.Size() + 2*head*h.Len() + head
	if !c.fits(size) {
		return replyTooLarge
	}
	out := c.appendMap(slices.Grow(c.out, size), h.Len())
	for _, e := range h.All() {
		out = appendBulk(appendBulk(out, e.Key), e.Value)
	}
	c.out = out
	return nil
}

// hkeys executes HKEYS and HVALS.
func (c *Call) hkeys(h *openCollection) error {
	c.array(h.Len())
	for _, e := range h.All() {
		if c.is("hkeys") {
			c.bulk(e.Key)
		} else {
			c.bulk(e.Value)
		}
	}
	return nil
}

func (c *Call) hstrlen(h *openCollection) error {
	e, _ := h.Get(c.args[2])
	c.number(int64(len(e.Value)))
	return nil
}

// hset executes HSET and HMSET, whose arguments are "key field value [field value ...]".
func (c *Call) hset() error {
	if len(c.args)%2 == 1 {
		return wrongArity(c.Spec.name)
	}
	h, err := c.open(c.args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	added := int64(0)
	slots, err := c.slots(h, everyNth(c.args[2:], 2))
	if err != nil {
		return err
	}
	for i, s := range slots.Each {
		if !s.Has {
			added++
		}
		s.Has, s.Value = true, c.args[2*i+3]
	}
	if c.is("hset") {
		c.number(added)
	} else {
		c.ok()
	}
	return c.storeCollection(h, slots.Value(), notify.HSet)
}

func (c *Call) hsetNX(h *openCollection) error {
	slots := h.Slots(c.args[2:3])
	s := slots.Each[0]
	c.boolean(!s.Has)
	if s.Has {
		return nil
	}
	s.Has, s.Value = true, c.args[3]
	return c.storeCollection(h, slots.Value(), notify.HSet)
}

func (c *Call) hincrBy() error {
	delta, isNumber := integer(c.args[3])
	if !isNumber {
		return notInteger
	}
	h, err := c.open(c.args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	slots := h.Slots(c.args[2:3])
	s, n := slots.Each[0], int64(0)
	if s.Has {
		if n, isNumber = integer(s.Value); !isNumber {
			return staticReply("-ERR hash value is not an integer\r\n")
		}
	}
	if n, err = addIntegers(n, delta); err != nil {
		return err
	}
	s.Has, s.Value = true, strconv.AppendInt(nil, n, 10)
	c.number(n)
	return c.storeCollection(h, slots.Value(), notify.HIncrBy)
}

func (c *Call) hincrByFloat() error {
	switch _, err := addFloats(c.args[3]); {
	case errors.Is(err, infinite):
		return staticReply("-ERR value is NaN or Infinity\r\n")
	case err != nil:
		return err
	}
	h, err := c.open(c.args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	slots := h.Slots(c.args[2:3])
	s, texts := slots.Each[0], c.args[3:]
	if s.Has {
		texts = [][]byte{s.Value, c.args[3]}
	}
	sum, err := addFloats(texts...)
	switch {
	case errors.Is(err, notFloat):
		return staticReply("-ERR hash value is not a float\r\n")
	case err != nil:
		return err
	}
	s.Has, s.Value = true, []byte(sum)
	c.text(sum)
	return c.storeCollection(h, slots.Value(), notify.HIncrByFloat)
}
