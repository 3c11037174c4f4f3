package command

import (
	"time"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/reply"
	"github.com/distcache/distcache/wire/store"
)

// This file has the handlers of blocking commands. BLPOP and similar commands block until a list or sorted set has an
// element. XREAD and XREADGROUP block until a stream has new entries. The server does the waiting.
//
// Inside a transaction these commands do not block. Scripts may call BLMPOP and BZMPOP, which do not block
// there either, and XREAD and XREADGROUP without BLOCK.

// These constants say where a blocking command has its timeout argument. TimeoutFirst means the first argument, and
// TimeoutLast means the last argument. Both timeouts are in seconds.
const (
	TimeoutFirst = 1 + iota
	TimeoutLast
	BlockOption // the command blocks only if it has a BLOCK option, in milliseconds
)

// MayBlock reports whether the command, with these arguments, may block until data is available.
func (c *Spec) MayBlock(args [][]byte) bool {
	if c.Blocks != BlockOption {
		return c.Blocks != 0
	}
	r, err := parseXRead(args)
	return r.blocks && err == nil
}

// Forever is the timeout used when a client passes 0 to a blocking command, which means no timeout.
const Forever = 100 * 365 * 24 * time.Hour

// BlockTimeout parses the timeout of a blocking command from its arguments.
func (c *Spec) BlockTimeout(args [][]byte) (time.Duration, error) {
	if c.Blocks == BlockOption {
		r, err := parseXRead(args)
		return r.timeout, err
	}
	arg := args[1]
	if c.Blocks == TimeoutLast {
		arg = args[len(args)-1]
	}
	switch n, isNumber := parseFloat(arg); {
	case !isNumber:
		return 0, reply.Static("-ERR timeout is not a float or out of range\r\n")
	case n < 0:
		return 0, reply.Static("-ERR timeout is negative\r\n")
	case n > (1<<63-1)/1000:
		return 0, reply.Static("-ERR timeout is out of range\r\n")
	case n == 0:
		return Forever, nil
	default:
		return time.Duration(min(n, Forever.Seconds()) * float64(time.Second)), nil
	}
}

// blocking wraps a handler for use in a blocking command such as BLPOP. The wrapper validates the timeout argument and
// then calls the handler once. The server waits and retries.
func blocking(do func(*Call) error) func(*Call) error {
	return func(c *Call) error {
		if _, err := c.Spec.BlockTimeout(c.Args); err != nil {
			return err
		}
		return do(c)
	}
}

// replyEmpty replies with a null array and marks the call as a miss. A blocking command then waits and retries.
func (c *Call) replyEmpty() {
	c.Outcome = wire.NotOK
	c.NullArray()
}

// A WaitQueue is a blocking command's place among the clients that wait for the same keys.
type WaitQueue interface {
	// MayTake reports whether the command may remove data from the record name, which holds n elements.
	MayTake(name store.Name, n int) bool
}

// mayTake reports whether the command may remove data from key, which holds n elements. A blocking command must leave
// the elements to any clients that have been blocked on key for longer.
func (c *Call) mayTake(key []byte, n int) bool {
	return c.Queue == nil || c.Queue.MayTake(store.Name{DB: c.DB, Key: string(key)}, n)
}

// openSource opens the collection at key for a pop command. If the client has already blocked, a key of another type
// counts as empty instead of causing an error. A key also counts as empty if its elements must go to clients that have
// been blocked for longer.
func (c *Call) openSource(key []byte, kind wire.Type) (*openCollection, error) {
	h, err := c.open(key, kind)
	changedTypeWhileBlocked := err == errType && c.Waited
	belongsToEarlierClients := err == nil && h.Len() > 0 && !c.mayTake(key, h.Len())
	if changedTypeWhileBlocked || belongsToEarlierClients {
		h = &openCollection{key: key}
		h.Collection, err = collection.Open(kind, nil)
	}
	return h, err
}

// popFirst makes one attempt at BLPOP, BRPOP, BZPOPMIN or BZPOPMAX: it pops an element from the first key that is not
// empty.
func (c *Call) popFirst() error {
	kind := wire.TypeList
	if c.Spec.Name[1] == 'z' {
		kind = wire.TypeSortedSet
	}
	for _, key := range c.Args[1 : len(c.Args)-1] {
		h, err := c.openSource(key, kind)
		if err != nil {
			return err
		}
		if h.Len() == 0 {
			continue
		}
		all, err := c.pop(h, 1, c.Is("brpop") || c.Is("bzpopmax"))
		if err != nil {
			return err
		}
		if kind == wire.TypeList {
			c.Array(2)
		} else {
			c.Array(3)
		}
		c.Bulk(key)
		c.element(kind, all[0], kind == wire.TypeSortedSet, false)
		return nil
	}
	c.replyEmpty()
	return nil
}
