package lincheck

import (
	"fmt"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// stepRecord applies call i of the history, a LOAD, STORE or ERASE, to x, the modeled content of a key. It returns the
// new content, and whether the call's recorded result is possible. The two booleans say whether the key may still
// exist, and whether it may be absent or expired.
func (c *checker) stepRecord(x item, i int, there, gone bool) (item, bool) {
	o := c.ops[i]
	holds, done := holds(o, x), o.OK || o.Unknown
	switch {
	case o.Kind == codec.OpLoad && o.OK:
		hasValue := there && c.ops[x.storedBy].Value == o.Value
		mayHaveVersion := x.version == 0 || x.version == o.Version
		if !hasValue || !mayHaveVersion || !c.ttlPlausible(x, o) {
			return x, false
		}
		x.version = o.Version
		return x, true
	case o.Conflict:
		return x, there && !holds
	case o.Swap && o.OK && o.Old != 0:
		return item{i, i, o.Version}, there && c.ops[x.storedBy].Value == o.Old
	case o.Swap && o.OK:
		return item{i, i, o.Version}, gone
	case o.Kind == codec.OpStore && done:
		mayReplace := there && holds && !o.Keep
		mayCreate := gone && o.Cond.If <= wire.IfAbsent
		return item{i, i, o.Version}, mayReplace || mayCreate
	case o.Kind == codec.OpErase && done:
		return none, there && holds
	case o.Kind == codec.OpStore:
		return none, gone && o.Cond.If > wire.IfAbsent
	}
	return none, gone
}

// stepKeepTTL models a STORE that replaces a key's value but keeps its expiry time. It applies call i of the history to
// x, the key's current content, and returns the new content. It returns false if the call is of another kind, or cannot
// have succeeded on x.
func (c *checker) stepKeepTTL(x item, i int) (item, bool) {
	o := c.ops[i]
	keepsTTL := o.Kind == codec.OpStore && o.Keep
	mayHaveSucceeded := o.OK || o.Unknown
	if !keepsTTL || !mayHaveSucceeded || !c.mayExist(x, o) || !holds(o, x) {
		return x, false
	}
	return item{i, x.expiryFrom, o.Version}, true
}

// holds reports whether the conditional write o may proceed on x, the modeled content of a key. It is false if the key
// is absent.
func holds(o Op, x item) bool {
	requiresVersionZero := o.Cond.If == wire.IfVersion && o.Cond.Version == 0
	return x.storedBy >= 0 && o.Cond.Check(x.version) == nil && !requiresVersionZero
}

// ttlPlausible reports whether the remaining TTL returned by o, a LOAD call, is consistent with the expiry time of the
// stored value x.
func (c *checker) ttlPlausible(x item, o Op) bool {
	end := c.ops[x.expiryFrom]
	if o.Timeout == 0 {
		return true
	}
	if o.Timeout >= Forever || end.Timeout >= Forever {
		return o.Timeout >= Forever && end.Timeout >= Forever
	}
	from, to := end.since()
	isTooShort := o.Ret+o.Timeout < from+end.Timeout-c.early
	isTooLong := to != never && o.Call+o.Timeout > to+end.Timeout+c.late
	return !isTooShort && !isTooLong
}

// CheckVersionsUnique returns an error if the same record version was seen with two different values, even on different
// keys. ops maps the ID of each key to the operations on that key.
func CheckVersionsUnique(ops map[int][]Op) error {
	values := map[uint64]uint64{}
	for id, list := range ops {
		for _, o := range list {
			if o.Version == 0 {
				continue
			}
			if v, ok := values[o.Version]; ok && v != o.Value {
				return fmt.Errorf("version %d was used for values %d and %d (key %d)", o.Version, v, o.Value, id)
			}
			values[o.Version] = o.Value
		}
	}
	return nil
}
