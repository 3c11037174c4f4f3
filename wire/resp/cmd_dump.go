package resp

import (
	"errors"
	"slices"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/notify"
	"github.com/distcache/distcache/internal/core/rdb"
	"github.com/distcache/distcache/wire"
)

// dump executes DUMP key, which serializes a value in Redis's RDB format.
func (c *Call) dump() error {
	r, err := c.get(c.args[1])
	if r == nil || err != nil {
		c.null()
		return err
	}
	if r, err = c.flat(r); err != nil {
		return err
	}
	if err := c.reserveDump(r); err != nil {
		return err
	}
	payload, err := rdb.Encode(r.Type, r.Value)
	if err != nil {
		return corruptValue
	}
	c.bulk(payload)
	return nil
}

// reserveDump reserves memory for the DUMP payload of the record r, and for the temporary buffers needed to encode it.
func (c *Call) reserveDump(r *wire.Record) error {
	size := 2 * len(r.Value)
	if r.Type == wire.TypeStream {
		s, err := c.stream(c.args[1])
		if err != nil {
			return err
		}
		size += 6*len(r.Value) + 2*streamItemCost*s.Len()
	}
	return c.reserve(size)
}

// replaces reports whether the arguments of RESTORE include the REPLACE option.
func replaces(args [][]byte) bool {
	return slices.ContainsFunc(args[4:], func(arg []byte) bool { return is(arg, "REPLACE") })
}

// restore executes RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds | FREQ frequency].
func (c *Call) restore() error {
	t := expiry{unit: millisecond, number: c.args[2]}
	// used is "IDLETIME" or "FREQ" once that option has been seen. Both options are validated and then ignored.
	used := ""
	for rest := c.args[4:]; len(rest) > 0; rest = rest[1:] {
		switch more := len(rest) > 1; {
		case is(rest[0], "REPLACE"):
		case is(rest[0], "ABSTTL"):
			t.absolute = true
		case more && is(rest[0], "IDLETIME") && used != "FREQ":
			used = "IDLETIME"
			if n, isNumber := integer(rest[1]); !isNumber {
				return notInteger
			} else if n < 0 {
				return errorReply("Invalid IDLETIME value, must be >= 0")
			}
			rest = rest[1:]
		case more && is(rest[0], "FREQ") && used != "IDLETIME":
			used = "FREQ"
			if n, isNumber := integer(rest[1]); !isNumber {
				return notInteger
			} else if n < 0 || n > 255 {
				return errorReply("Invalid FREQ value, must be >= 0 and <= 255")
			}
			rest = rest[1:]
		default:
			return syntaxError
		}
	}
	if !replaces(c.args) {
		if old, err := c.getMeta(c.args[1]); err != nil {
			return err
		} else if old != nil {
			return codedError("BUSYKEY", "Target key name already exists.")
		}
	}
	next := &wire.Record{}
	left, isNumber, inRange := t.ttl(c.arrival)
	switch {
	case !isNumber:
		return notInteger
	case t.number[0] == '-':
		return errorReply("Invalid TTL value, must be >= 0")
	case !inRange:
		return badExpiry("restore")
	case string(t.number) != "0":
		t.apply(next, left)
	}
	var err error
	next.Type, next.Value, err = rdb.Decode(c.args[3], c.Settings.MaxValue, c.reserve)
	switch {
	case errors.Is(err, overMemoryLimit), errors.Is(err, budget.ErrBusy):
		return err
	case errors.Is(err, rdb.ErrTooLarge):
		return collectionFull
	case errors.As(err, new(rdb.UnsupportedError)):
		return codedError(codeUnsupported, err.Error())
	case errors.Is(err, rdb.ErrFormat):
		return errorReply("Bad data format")
	case err != nil:
		return errorReply(err.Error())
	}
	if c.ok(); left == alreadyExpired && next.Timeout != 0 {
		return c.deleteKey(c.args[1])
	}
	return c.put(c.args[1], next, notify.New, notify.Restore)
}
