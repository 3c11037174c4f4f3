package memcache

import (
	"bytes"
	"errors"
	"strconv"
	"time"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Command is what can be asked of the store, in any of the protocols.
type Command uint8

// The commands.
const (
	Get Command = iota
	GetAndTouch
	Touch
	Set
	Add
	Replace
	CompareAndSet
	Append
	Prepend
	Increment
	Decrement
	Delete
	Flush

	commands = iota
)

// String is the command's name in the text protocol.
func (c Command) String() string {
	if c >= commands {
		return "unknown"
	}
	return [commands]string{"get", "gat", "touch", "set", "add", "replace", "cas", "append", "prepend", "incr", "decr",
		"delete", "flush_all"}[c]
}

// gets tells whether the answer is a record with its value.
func (c Command) returnsValue() bool { return c == Get || c == GetAndTouch }

// counts tells whether the answer is a number.
func (c Command) isArithmetic() bool { return c == Increment || c == Decrement }

var (
	errNumber         = errors.New("the value is not a number")
	errResultTooLarge = errors.New("the value would be too large")
)

// atOnce is the timeout of a record that has expired when it is stored.
const alreadyExpired time.Duration = -1

// An order is a command with its arguments.
type storeCommand struct {
	command      Command
	key          []byte
	value        []byte
	maxValue     int // bytes that a value may have
	flags        uint32
	timeout      time.Duration // 0: never; or atOnce
	version      uint64        // of the record that the command is for, if exact is set
	checkVersion bool
	omitValue    bool // the value is not asked for

	delta, initial uint64        // of Increment and Decrement
	create         bool          // they make a record with the initial value if there is none
	initialTimeout time.Duration // the timeout of that
	updateTimeout  bool          // they set the timeout of a record that is there

	oversized bool // a Set of a value that is too large: it deletes the old one, which nobody may take for the new one
}

// An outcome is what came of an order.
type outcome struct {
	wire.Record        // that was found, or is there now
	number      uint64 // of Increment and Decrement
	err         error
}

// condition is what must hold for the record that the order is for.
func (o *storeCommand) condition() wire.Condition {
	switch {
	case o.command == Add:
		return wire.Condition{If: wire.IfAbsent}
	case o.checkVersion:
		return wire.Condition{If: wire.IfVersion, Version: o.version}
	case o.command == Set, o.command == Delete, o.create:
		return wire.Condition{}
	}
	return wire.Condition{If: wire.IfPresent}
}

// request is the order as one request to the store. The result is false if it takes several.
func (o *storeCommand) request() (r store.Request, one bool) {
	r = store.Request{ID: o.key}
	switch o.command {
	case Get:
		r.Op, r.Brief = store.Load, o.omitValue
	case Set, Add, Replace, CompareAndSet:
		if o.oversized {
			r.Op = store.Erase
			return r, true
		}
		r.Op, r.If, r.Data, r.Flags, r.Timeout = store.Put, o.condition(), o.value, o.flags, o.timeout
		return r, o.timeout != alreadyExpired
	case Delete:
		r.Op, r.If = store.Erase, o.condition()
	case Flush:
		r.Op = store.Clear
	default:
		return r, false
	}
	return r, true
}

// settle makes an outcome of the result of the one request.
func (o *storeCommand) outcomeOf(r store.Result) outcome {
	if o.oversized && (r.Err == nil || r.Err == wire.NotOK) {
		r.Err = wire.DataRange
	}
	found := wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout, Version: r.Version}
	return outcome{Record: found, err: r.Err}
}

// isBlind reports whether the order stores its record regardless of what is there.
func (o *storeCommand) isBlind() bool {
	return o.command == Set && !o.checkVersion && o.timeout != alreadyExpired
}

// needsValue reports whether the order reads the value of its record.
func (o *storeCommand) needsValue() bool {
	switch o.command {
	case Get:
		return !o.omitValue
	case Set, Add, Replace, CompareAndSet, Delete:
		return false
	}
	return true
}

// run executes the order in a transaction. For an order that is also possible as a single request, the outcome is the
// same as that of the request. record is the transaction's copy of what was found or stored, if anything.
func (o *storeCommand) run(tx *keyspace.Tx, name store.Name) (out outcome, record *wire.Record, err error) {
	var old *wire.Record
	switch {
	case o.needsValue():
		old, err = tx.Get(name)
	case !o.isBlind():
		old, err = tx.Look(name)
	}
	switch {
	case err != nil:
		return out, nil, err
	case o.command == Get && (old == nil || old.Type != wire.TypeString), o.command == Delete && old == nil:
		return out, nil, wire.NotOK
	case o.command == Get:
		return outcome{Record: *old}, old, nil
	case o.command == Delete:
		if err := o.condition().Check(old.Version); err != nil {
			return out, nil, err
		}
		return out, nil, tx.Put(name, nil)
	}
	if out, err = o.change(old); err != nil {
		return out, nil, err
	}
	if out.Timeout == alreadyExpired {
		return out, nil, tx.Put(name, nil)
	}
	if err = tx.Put(name, &out.Record); err == nil {
		record, err = tx.Get(name)
	}
	return out, record, err
}

// change makes the new record of an old one, nil if there is none.
func (o *storeCommand) change(old *wire.Record) (out outcome, err error) {
	c := o.condition()
	if _, replaces := o.request(); old != nil && old.Type != wire.TypeString && !replaces {
		return out, wire.OtherType
	}
	if old == nil {
		if (c.If == wire.IfPresent || c.If == wire.IfVersion) && !o.create {
			return out, wire.NotOK
		}
	} else {
		if err := c.Check(old.Version); err != nil {
			return out, err
		}
		out.Record = *old
	}
	switch o.command {
	case Touch, GetAndTouch:
		out.Timeout = o.timeout
	case Append:
		return out, out.join(out.Value, o.value, o.maxValue)
	case Prepend:
		return out, out.join(o.value, out.Value, o.maxValue)
	case Increment, Decrement:
		return out, o.count(&out, old == nil)
	default:
		out.Record = wire.Record{Value: o.value, Flags: o.flags, Timeout: o.timeout}
	}
	return out, nil
}

func (out *outcome) join(a, b []byte, maxValue int) error {
	if len(a)+len(b) > maxValue {
		return errResultTooLarge
	}
	out.Value = bytes.Join([][]byte{a, b}, nil)
	return nil
}

// count increments or decrements. The new value is the number and no more, as other protocols' counters have it.
func (o *storeCommand) count(out *outcome, created bool) error {
	if created {
		out.number, out.Timeout = o.initial, o.initialTimeout
		out.Value = strconv.AppendUint(nil, out.number, 10)
		return nil
	}
	n, ok := parseUint(out.Value)
	if !ok {
		return errNumber
	}
	if o.command == Increment {
		n += o.delta
	} else {
		n -= min(n, o.delta)
	}
	out.number, out.Value = n, strconv.AppendUint(nil, n, 10)
	if o.updateTimeout {
		out.Timeout = o.timeout
	}
	return nil
}

// maxRelativeExpiry is the longest expiry that is relative. A larger number is a unix time.
const maxRelativeExpiry = 30 * 24 * 60 * 60

// timeout is what a client's expiry means for a record that is stored now.
func timeout(expiry int64, now time.Time) time.Duration {
	switch {
	case expiry == 0:
		return 0
	case expiry < 0:
		return alreadyExpired
	case expiry <= maxRelativeExpiry:
		return time.Duration(expiry) * time.Second
	}
	// In seconds, which do not overflow.
	left := expiry - now.Unix()
	if left <= 0 {
		return alreadyExpired
	}
	return time.Duration(min(left, int64(wire.MaxRecordTimeout/time.Second))) * time.Second
}

// number reads an unsigned decimal number as memcached does: spaces may stand before it, and anything behind a space.
func parseUint(b []byte) (n uint64, ok bool) {
	b = bytes.TrimLeft(b, spaces)
	if len(b) > 0 && b[0] == '+' {
		b = b[1:]
	}
	for i, c := range b {
		switch {
		case c >= '0' && c <= '9':
			d := uint64(c - '0')
			if n > (1<<64-1-d)/10 {
				return 0, false
			}
			n = n*10 + d
		default:
			return n, i > 0 && bytes.IndexByte([]byte(spaces), c) >= 0
		}
	}
	return n, len(b) > 0
}

const spaces = " \t\n\v\f\r"

// integer reads a number that may be negative.
func parseInt(b []byte) (int64, bool) {
	negative := len(b) > 1 && b[0] == '-' && b[1] != '+'
	if negative {
		b = b[1:]
	}
	n, ok := parseUint(b)
	switch {
	case !ok || n > 1<<63-1:
		return 0, false
	case negative:
		return -int64(n), true
	}
	return int64(n), true
}
