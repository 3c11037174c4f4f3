package command

import (
	"errors"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// hashCommands returns the specs of the commands for hashes.
func hashCommands() []*Spec {
	return []*Spec{
		{Name: "hget", Arity: 3, Keys: OneKey, Do: on(wire.TypeHash, (*Call).lookupOne)},
		{Name: "hmget", Arity: -3, Keys: OneKey, Amplifies: true, Do: on(wire.TypeHash, (*Call).lookupMany)},
		{Name: "hgetall", Arity: 2, Keys: OneKey, Do: on(wire.TypeHash, (*Call).hgetall)},
		{Name: "hkeys", Arity: 2, Keys: OneKey, Do: on(wire.TypeHash, (*Call).hkeys)},
		{Name: "hvals", Arity: 2, Keys: OneKey, Do: on(wire.TypeHash, (*Call).hkeys)},
		{Name: "hlen", Arity: 2, Keys: OneKey, Do: on(wire.TypeHash, (*Call).length)},
		{Name: "hstrlen", Arity: 3, Keys: OneKey, Do: on(wire.TypeHash, (*Call).hstrlen)},
		{Name: "hexists", Arity: 3, Keys: OneKey, Do: on(wire.TypeHash, (*Call).has)},
		{Name: "hrandfield", Arity: -2, Keys: OneKey, Amplifies: true,
			Do: func(c *Call) error { return c.random(wire.TypeHash, "WITHVALUES") }},
		{Name: "hscan", Arity: -3, Keys: OneKey, LaterOption: "NOVALUES",
			Do: func(c *Call) error { return c.scanCollection(wire.TypeHash) }},

		{Name: "hset", Arity: -4, Keys: OneKey, Writes: true, Do: (*Call).hset},
		{Name: "hmset", Arity: -4, Keys: OneKey, Writes: true, Do: (*Call).hset},
		{Name: "hsetnx", Arity: 4, Keys: OneKey, Writes: true, Do: on(wire.TypeHash, (*Call).hsetNX)},
		{Name: "hdel", Arity: -3, Keys: OneKey, Writes: true, Frees: true, Do: on(wire.TypeHash, (*Call).remove)},
		{Name: "hgetdel", Arity: -5, Keys: OneKey, Writes: true, Frees: true, Do: (*Call).hgetDel},
		{Name: "hincrby", Arity: 4, Keys: OneKey, Writes: true, Do: (*Call).hincrBy},
		{Name: "hincrbyfloat", Arity: 4, Keys: OneKey, Writes: true, Do: (*Call).hincrByFloat},
	}
}

func (c *Call) hgetall(h *openCollection) error {
	const head = 8 // typical size in bytes of the RESP framing around a bulk string
	size := h.Size() + 2*head*h.Len() + head
	if !c.Fits(size) {
		return reply.TooLarge
	}
	out := c.AppendMap(slices.Grow(c.Out, size), h.Len())
	for _, e := range h.All() {
		out = reply.AppendBulk(reply.AppendBulk(out, e.Key), e.Value)
	}
	c.Out = out
	return nil
}

// hkeys executes HKEYS and HVALS.
func (c *Call) hkeys(h *openCollection) error {
	c.Array(h.Len())
	for _, e := range h.All() {
		if c.Is("hkeys") {
			c.Bulk(e.Key)
		} else {
			c.Bulk(e.Value)
		}
	}
	return nil
}

func (c *Call) hstrlen(h *openCollection) error {
	e, _ := h.Get(c.Args[2])
	c.Number(int64(len(e.Value)))
	return nil
}

// hset executes HSET and HMSET, whose arguments are "key field value [field value ...]".
func (c *Call) hset() error {
	if len(c.Args)%2 == 1 {
		return reply.WrongArity(c.Spec.Name)
	}
	h, err := c.open(c.Args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	added := int64(0)
	slots, err := c.slots(h, everyNth(c.Args[2:], 2))
	if err != nil {
		return err
	}
	for i, s := range slots.Each {
		if !s.Has {
			added++
		}
		s.Has, s.Value = true, c.Args[2*i+3]
	}
	if c.Is("hset") {
		c.Number(added)
	} else {
		c.OK()
	}
	return c.storeCollection(h, slots.Value(), notify.HSet)
}

func (c *Call) hsetNX(h *openCollection) error {
	slots := h.Slots(c.Args[2:3])
	s := slots.Each[0]
	c.Boolean(!s.Has)
	if s.Has {
		return nil
	}
	s.Has, s.Value = true, c.Args[3]
	return c.storeCollection(h, slots.Value(), notify.HSet)
}

// hgetDel executes HGETDEL key FIELDS numfields field [field ...]. Like Valkey, it does not check the word FIELDS.
func (c *Call) hgetDel() error {
	fields := c.Args[4:]
	switch n, isNumber := ParseInt(c.Args[3]); {
	case !isNumber:
		return reply.NotInteger
	case n != int64(len(fields)):
		return reply.Error("numfields should be greater than 0 and match the provided number of fields")
	}
	h, err := c.open(c.Args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	slots, err := c.slots(h, fields)
	if err != nil {
		return err
	}
	c.Array(len(fields))
	deletes := false
	for _, s := range slots.Each {
		c.appendLookup(h, s.Element, s.Has)
		deletes = deletes || s.Has
		s.Has = false
	}
	if !deletes {
		return nil
	}
	return c.storeCollection(h, slots.Value(), notify.HDel)
}

func (c *Call) hincrBy() error {
	delta, isNumber := ParseInt(c.Args[3])
	if !isNumber {
		return reply.NotInteger
	}
	h, err := c.open(c.Args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	slots := h.Slots(c.Args[2:3])
	s, n := slots.Each[0], int64(0)
	if s.Has {
		if n, isNumber = ParseInt(s.Value); !isNumber {
			return reply.Static("-ERR hash value is not an integer\r\n")
		}
	}
	if n, err = addIntegers(n, delta); err != nil {
		return err
	}
	s.Has, s.Value = true, strconv.AppendInt(nil, n, 10)
	c.Number(n)
	return c.storeCollection(h, slots.Value(), notify.HIncrBy)
}

func (c *Call) hincrByFloat() error {
	switch _, err := addFloats(c.Args[3]); {
	case errors.Is(err, infinite):
		return reply.Static("-ERR value is NaN or Infinity\r\n")
	case err != nil:
		return err
	}
	h, err := c.open(c.Args[1], wire.TypeHash)
	if err != nil {
		return err
	}
	slots := h.Slots(c.Args[2:3])
	s, texts := slots.Each[0], c.Args[3:]
	if s.Has {
		texts = [][]byte{s.Value, c.Args[3]}
	}
	sum, err := addFloats(texts...)
	switch {
	case errors.Is(err, notFloat):
		return reply.Static("-ERR hash value is not a float\r\n")
	case err != nil:
		return err
	}
	s.Has, s.Value = true, []byte(sum)
	c.Text(sum)
	return c.storeCollection(h, slots.Value(), notify.HIncrByFloat)
}
