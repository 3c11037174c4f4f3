package command

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/engine/keyspace"
)

// This file splits a command that changes more pages of a large collection than one commit can hold into smaller
// commands, called pieces. The server executes the pieces one after another.

const (
	// maxAtomicSize and maxAtomicElements say when a command is split without first trying a single commit: if the
	// collection is larger than maxAtomicSize bytes, and the command changes more than maxAtomicElements elements.
	maxAtomicSize     = 8 << 20
	maxAtomicElements = 1024
)

// elementArguments maps each command that can be split by elements to its number of arguments per element.
var elementArguments = map[string]int{"hset": 2, "hmset": 2, "zadd": 2, "sadd": 1, "hdel": 1, "srem": 1, "zrem": 1}

// HasPieces reports whether the command can be split into several smaller commands (pieces), each with its own commit.
func (c *Call) HasPieces() bool {
	return len(c.Args) > 3 && elementArguments[c.Spec.Name] > 0 || c.RemovesRange()
}

// RemovesRange reports whether the command is ZREMRANGEBYRANK, ZREMRANGEBYSCORE or ZREMRANGEBYLEX.
func (c *Call) RemovesRange() bool {
	return c.Is("zremrangebyrank") || c.Is("zremrangebyscore") || c.Is("zremrangebylex")
}

// checkAtomic returns keyspace.ErrTooLarge if a change to n elements of h is so large that it should be split into
// several commits without trying a single commit first.
func (c *Call) checkAtomic(h *openCollection, n int) error {
	if n > maxAtomicElements && h.size > maxAtomicSize && c.SplitsElements {
		return keyspace.ErrTooLarge
	}
	return nil
}

// A PieceFunc returns the arguments of the next piece: a smaller command that handles up to size elements of the
// original command, after the first done elements. It returns nil if no elements are left.
type PieceFunc func(done, size int) [][]byte

// Pieces returns a function that splits the command into smaller commands. [Call.HasPieces] must be true. view is the
// collection that the command changes.
func (c *Call) Pieces(view *collection.Collection) PieceFunc {
	if c.RemovesRange() {
		return c.rangePieces(view)
	}
	return c.elementPieces(view)
}

// elementPieces splits a command such as HSET. It orders the elements by their hashes in view, so that each piece
// changes neighboring pages. Repeated elements keep their order.
func (c *Call) elementPieces(view *collection.Collection) PieceFunc {
	step := elementArguments[c.Spec.Name]
	first := 2
	keyOffset := 0
	if c.Is("zadd") {
		for keyOffset = 1; zaddOptions[string(bytes.ToUpper(c.Args[first]))] != 0; {
			first++
		}
	}
	type element struct {
		hash uint64
		at   int // the index of the element's first argument
	}
	elements := make([]element, 0, len(c.Args)/step)
	for at := first; at+step <= len(c.Args); at += step {
		elements = append(elements, element{view.Hash(c.Args[at+keyOffset]), at})
	}
	slices.SortFunc(elements, func(a, b element) int { return cmp.Or(cmp.Compare(a.hash, b.hash), a.at-b.at) })
	return func(done, size int) [][]byte {
		if done >= len(elements) {
			return nil
		}
		args := slices.Clone(c.Args[:first])
		for _, e := range elements[done:min(done+size, len(elements))] {
			args = append(args, c.Args[e.at:e.at+step]...)
		}
		return args
	}
}

// rangePieces splits a command such as ZREMRANGEBYSCORE on the sorted set view. Each of the smaller commands removes
// the first members that are still in the range; see Call.MaxRemoved.
func (c *Call) rangePieces(view *collection.Collection) PieceFunc {
	if !c.Is("zremrangebyrank") {
		return func(int, int) [][]byte { return c.Args }
	}
	first, last, _ := integers(c.Args[2], c.Args[3])
	i, j := indexRange(first, last, view.Len())
	return func(done, _ int) [][]byte {
		if i >= j-done {
			return nil
		}
		return [][]byte{c.Args[0], c.Args[1], []byte(strconv.Itoa(i)), []byte(strconv.Itoa(j - done - 1))}
	}
}
