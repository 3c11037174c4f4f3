package command

import (
	"errors"
	"slices"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/data/rdb"
	"github.com/distcache/distcache/internal/protocol/notify"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// dump executes DUMP key, which serializes a value in Redis's RDB format.
func (c *Call) dump() error {
	r, err := c.get(c.Args[1])
	if r == nil || err != nil {
		c.Null()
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
		return reply.CorruptValue
	}
	c.Bulk(payload)
	return nil
}

// reserveDump reserves memory for the DUMP payload of the record r, and for the temporary buffers needed to encode it.
func (c *Call) reserveDump(r *wire.Record) error {
	size := 2 * len(r.Value)
	if r.Type == wire.TypeStream {
		s, err := c.stream(c.Args[1])
		if err != nil {
			return err
		}
		size += 6*len(r.Value) + 2*streamItemCost*s.Len()
	}
	return c.Reserve(size)
}

// replaces reports whether the arguments of RESTORE include the REPLACE option.
func replaces(args [][]byte) bool {
	return slices.ContainsFunc(args[4:], func(arg []byte) bool { return ArgIs(arg, "REPLACE") })
}

// restore executes RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds | FREQ frequency].
func (c *Call) restore() error {
	t := expiry{unit: millisecond, number: c.Args[2]}
	// used is "IDLETIME" or "FREQ" once that option has been seen. Both options are validated and then ignored.
	used := ""
	for rest := c.Args[4:]; len(rest) > 0; rest = rest[1:] {
		switch more := len(rest) > 1; {
		case ArgIs(rest[0], "REPLACE"):
		case ArgIs(rest[0], "ABSTTL"):
			t.absolute = true
		case more && ArgIs(rest[0], "IDLETIME") && used != "FREQ":
			used = "IDLETIME"
			if n, isNumber := ParseInt(rest[1]); !isNumber {
				return reply.NotInteger
			} else if n < 0 {
				return reply.Error("Invalid IDLETIME value, must be >= 0")
			}
			rest = rest[1:]
		case more && ArgIs(rest[0], "FREQ") && used != "IDLETIME":
			used = "FREQ"
			if n, isNumber := ParseInt(rest[1]); !isNumber {
				return reply.NotInteger
			} else if n < 0 || n > 255 {
				return reply.Error("Invalid FREQ value, must be >= 0 and <= 255")
			}
			rest = rest[1:]
		default:
			return reply.SyntaxError
		}
	}
	if !replaces(c.Args) {
		if old, err := c.getMeta(c.Args[1]); err != nil {
			return err
		} else if old != nil {
			return reply.CodedError("BUSYKEY", "Target key name already exists.")
		}
	}
	next := &wire.Record{}
	left, isNumber, inRange := t.ttl(c.Now)
	switch {
	case !isNumber:
		return reply.NotInteger
	case t.number[0] == '-':
		return reply.Error("Invalid TTL value, must be >= 0")
	case !inRange:
		return badExpiry("restore")
	case string(t.number) != "0":
		t.apply(next, left)
	}
	var err error
	next.Type, next.Value, err = rdb.Decode(c.Args[3], c.Settings.MaxValue, c.Reserve)
	switch {
	case errors.Is(err, reply.OverMemoryLimit), errors.Is(err, budget.ErrBusy):
		return err
	case errors.Is(err, rdb.ErrTooLarge):
		return collectionFull
	case errors.As(err, new(rdb.UnsupportedError)):
		return reply.CodedError(reply.CodeUnsupported, err.Error())
	case errors.Is(err, rdb.ErrFormat):
		return reply.Error("Bad data format")
	case err != nil:
		return reply.Error(err.Error())
	}
	c.OK()
	if left == alreadyExpired && next.Timeout != 0 {
		return c.deleteKey(c.Args[1])
	}
	return c.put(c.Args[1], next, notify.New, notify.Restore)
}
