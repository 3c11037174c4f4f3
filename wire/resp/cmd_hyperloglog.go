package resp

import (
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/hyperloglog"
)

// hyperLogLogCommands returns the specs of the commands for HyperLogLog values, which are stored as strings.
func hyperLogLogCommands() []*Spec {
	return []*Spec{
		{name: "pfadd", arity: -2, keys: oneKey, writes: true, Do: (*Call).pfAdd},
		{name: "pfcount", arity: -2, keys: allKeys, Do: (*Call).pfCount},
		{name: "pfmerge", arity: -2, keys: allKeys, writes: true, Do: (*Call).pfMerge},
	}
}

// mergeSketches returns the union of the HyperLogLog values under keys, and the record of the first key. A key that
// does not exist counts as an empty set, and its record is nil.
func (c *Call) mergeSketches(keys [][]byte) (*hyperloglog.Sketch, *wire.Record, error) {
	if err := c.reserve(hyperloglog.MemoryCost); err != nil {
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
			return nil, nil, codedError("WRONGTYPE", "Key is not a valid HyperLogLog string value.")
		case hyperloglog.ErrCorrupt:
			return nil, nil, codedError("INVALIDOBJ", "Corrupted HLL object detected")
		}
		if i == 0 {
			first = r
		}
	}
	return sketch, first, nil
}

// pfAdd executes PFADD key [element ...]. It writes the key only if the key is new or a register has changed.
func (c *Call) pfAdd() error {
	sketch, old, err := c.mergeSketches(c.args[1:2])
	if err != nil {
		return err
	}
	changed := old == nil
	for _, element := range c.args[2:] {
		changed = sketch.Add(element) || changed
	}
	if !changed {
		c.number(0)
		return nil
	}
	c.number(1)
	return c.updateString(old, sketch.Value(), notify.PFAdd)
}

// pfCount executes PFCOUNT key [key ...]. Unlike Redis, it does not cache the estimate in the value, because that would
// turn a read into a write.
func (c *Call) pfCount() error {
	sketch, _, err := c.mergeSketches(c.args[1:])
	if err == nil {
		c.number(sketch.Count())
	}
	return err
}

// pfMerge executes PFMERGE destination [source ...].
func (c *Call) pfMerge() error {
	sketch, old, err := c.mergeSketches(c.args[1:])
	if err != nil {
		return err
	}
	c.ok()
	return c.updateString(old, sketch.Value(), notify.PFAdd)
}
