package command

import (
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/hyperloglog"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// hyperLogLogCommands returns the specs of the commands for HyperLogLog values, which are stored as strings.
func hyperLogLogCommands() []*Spec {
	return []*Spec{
		{Name: "pfadd", Arity: -2, Keys: OneKey, Writes: true, Do: (*Call).pfAdd},
		{Name: "pfcount", Arity: -2, Keys: AllKeys, Do: (*Call).pfCount},
		{Name: "pfmerge", Arity: -2, Keys: AllKeys, Writes: true, Do: (*Call).pfMerge},
	}
}

// mergeSketches returns the union of the HyperLogLog values under keys, and the record of the first key. A key that
// does not exist counts as an empty set, and its record is nil.
func (c *Call) mergeSketches(keys [][]byte) (*hyperloglog.Sketch, *wire.Record, error) {
	if err := c.Reserve(hyperloglog.MemoryCost); err != nil {
		return nil, nil, err
	}
	var first *wire.Record
	sketch := new(hyperloglog.Sketch)
	for i, key := range keys {
		r, err := c.get(key, wire.TypeString)
		if err != nil {
			return nil, nil, err
		}
		if r == nil {
			continue
		}
		switch sketch.Merge(r.Value) {
		case hyperloglog.ErrType:
			return nil, nil, reply.CodedError("WRONGTYPE", "Key is not a valid HyperLogLog string value.")
		case hyperloglog.ErrCorrupt:
			return nil, nil, reply.CodedError("INVALIDOBJ", "Corrupted HLL object detected")
		}
		if i == 0 {
			first = r
		}
	}
	return sketch, first, nil
}

// pfAdd executes PFADD key [element ...]. It writes the key only if the key is new or a register has changed.
func (c *Call) pfAdd() error {
	sketch, old, err := c.mergeSketches(c.Args[1:2])
	if err != nil {
		return err
	}
	changed := old == nil
	for _, element := range c.Args[2:] {
		changed = sketch.Add(element) || changed
	}
	if !changed {
		c.Number(0)
		return nil
	}
	c.Number(1)
	return c.updateString(old, sketch.Value(), notify.PFAdd)
}

// pfCount executes PFCOUNT key [key ...]. Unlike Redis, it does not cache the estimate in the value, because that would
// turn a read into a write.
func (c *Call) pfCount() error {
	sketch, _, err := c.mergeSketches(c.Args[1:])
	if err == nil {
		c.Number(sketch.Count())
	}
	return err
}

// pfMerge executes PFMERGE destination [source ...].
func (c *Call) pfMerge() error {
	sketch, old, err := c.mergeSketches(c.Args[1:])
	if err != nil {
		return err
	}
	c.OK()
	return c.updateString(old, sketch.Value(), notify.PFAdd)
}
