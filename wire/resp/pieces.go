package resp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file executes commands that change more pages of a large collection than one commit can hold. Such a command
// runs as a sequence of smaller commands, called pieces, and is not atomic. If a piece fails after an earlier piece was
// applied, the outcome is reported as unknown. Transactions and scripts are never split: they are refused.

const (
	// maxAtomicSize and maxAtomicElements say when a command is split without first trying a single commit: if the
	// collection is larger than maxAtomicSize bytes, and the command changes more than maxAtomicElements elements.
	maxAtomicSize     = 8 << 20
	maxAtomicElements = 1024
	// pieceElements is the initial number of elements per piece. It is halved whenever a piece is too large.
	pieceElements = 512
)

// elementArguments maps each command that can be split by elements to its number of arguments per element.
var elementArguments = map[string]int{"hset": 2, "hmset": 2, "zadd": 2, "sadd": 1, "hdel": 1, "srem": 1, "zrem": 1}

// removesRange reports whether the command is ZREMRANGEBYRANK, ZREMRANGEBYSCORE or ZREMRANGEBYLEX.
func (c *call) removesRange() bool {
	return c.is("zremrangebyrank") || c.is("zremrangebyscore") || c.is("zremrangebylex")
}

// checkAtomic returns keyspace.ErrTooLarge if a change to n elements of h should be split into pieces.
func (c *call) checkAtomic(h *openCollection, n int) error {
	if n > maxAtomicElements && h.size > maxAtomicSize && c.splitsElements {
		return keyspace.ErrTooLarge
	}
	return nil
}

// mayFitInPieces reports whether a command that failed with err had no effect, and may succeed in smaller pieces.
func mayFitInPieces(err error) bool {
	return errors.Is(err, keyspace.ErrTooLarge) || errors.Is(err, keyspace.ErrNoStagingSpace)
}

// executeInPieces executes a command for which c.splitsElements is set, after it has turned out to be too large.
func (c *call) executeInPieces(ctx context.Context) error {
	r, err := c.s.engine.Load(ctx, c.client.conn.Client(), store.Name{DB: c.db, Key: string(c.args[1])})
	if err != nil {
		return err
	}
	view, err := collection.OpenPaged(r.Type, r.Value, nil) // Only the root is used, so no pages are needed.
	if err != nil {
		return keyspace.ErrTooLarge
	}
	next := c.elementPieces(&view)
	if c.removesRange() {
		next = c.rangePieces(&view)
	}
	total, done := int64(0), 0
	for size := pieceElements; ; {
		args := next(done, size)
		if args == nil {
			break
		}
		sub := c.subcall(c.command, args)
		sub.maxRemoved = size
		err := sub.runTxn(ctx, sub.names(nil))
		reply := bytes.Clone(sub.out)
		sub.Free()
		switch refused := err != nil || reply[0] == '-'; {
		case mayFitInPieces(err) && size > 1:
			size /= 2
			continue
		case refused && done > 0:
			return wire.Disconnected
		case refused:
			c.out, c.outcome = reply, wire.DataRange
			return err
		}
		n, _ := integer(bytes.Trim(reply, ":\r\n"))
		if total, done = total+n, done+size; c.removesRange() && n < int64(size) {
			break
		}
	}
	if c.out, c.outcome = appendHeader(nil, ':', total), wire.OK; c.is("hmset") {
		c.out = []byte(ok)
	}
	return nil
}

// A pieceFunc returns the arguments of the piece that handles up to size elements, after done elements have been
// handled. It returns nil if no elements are left.
type pieceFunc func(done, size int) [][]byte

// elementPieces splits a command such as HSET. It orders the elements by their hashes in view, so that each piece
// changes neighboring pages. Repeated elements keep their order.
func (c *call) elementPieces(view *collection.Collection) pieceFunc {
	step, first, keyOffset := elementArguments[c.command.name], 2, 0
	if step == 0 {
		return nil
	}
	if c.is("zadd") {
		for keyOffset = 1; zaddOptions[string(bytes.ToUpper(c.args[first]))] != 0; {
			first++
		}
	}
	type element struct {
		hash uint64
		at   int // the index of the element's first argument
	}
	elements := make([]element, 0, len(c.args)/step)
	for at := first; at+step <= len(c.args); at += step {
		elements = append(elements, element{view.Hash(c.args[at+keyOffset]), at})
	}
	slices.SortFunc(elements, func(a, b element) int { return cmp.Or(cmp.Compare(a.hash, b.hash), a.at-b.at) })
	return func(done, size int) [][]byte {
		if done >= len(elements) {
			return nil
		}
		args := slices.Clone(c.args[:first])
		for _, e := range elements[done:min(done+size, len(elements))] {
			args = append(args, c.args[e.at:e.at+step]...)
		}
		return args
	}
}

// rangePieces splits a command such as ZREMRANGEBYSCORE on the sorted set view. Each piece removes the start of what is
// left of the range; see call.maxRemoved.
func (c *call) rangePieces(view *collection.Collection) pieceFunc {
	if !c.is("zremrangebyrank") {
		return func(int, int) [][]byte { return c.args }
	}
	first, last, _ := integers(c.args[2], c.args[3])
	i, j := indexRange(first, last, view.Len())
	return func(done, _ int) [][]byte {
		if i >= j-done {
			return nil
		}
		return [][]byte{c.args[0], c.args[1], []byte(strconv.Itoa(i)), []byte(strconv.Itoa(j - done - 1))}
	}
}
