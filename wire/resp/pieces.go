package resp

import (
	"bytes"
	"context"
	"errors"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
	"github.com/distcache/distcache/wire/store"
)

// This file executes commands that change more pages of a large collection than one commit can hold. Such a command
// runs as a sequence of smaller commands, called pieces, and is not atomic. If a piece fails after an earlier piece was
// applied, the outcome is reported as unknown. Transactions and scripts are never split: they are refused.

// pieceElements is the initial number of elements per piece. A piece is one of the smaller commands into which a
// command is split if it is too large for one commit. The number is halved whenever a piece is too large.
const pieceElements = 512

// mayFitInPieces reports whether a command that failed with err had no effect, and may succeed in smaller pieces.
func mayFitInPieces(err error) bool {
	return errors.Is(err, keyspace.ErrTooLarge) || errors.Is(err, keyspace.ErrNoStagingSpace)
}

// executeInPieces executes a command that is too large for one commit as several smaller commands, each with its own
// commit. c.SplitsElements must be set.
func (c *call) executeInPieces(ctx context.Context) error {
	r, err := c.s.engine.Load(ctx, c.client.conn.Client(), store.Name{DB: c.DB, Key: string(c.Args[1])})
	if err != nil {
		return err
	}
	view, err := collection.OpenPaged(r.Type, r.Value, nil) // Only the root is used, so no pages are needed.
	if err != nil {
		return keyspace.ErrTooLarge
	}
	next := c.Pieces(&view)
	total, done := int64(0), 0
	for size := pieceElements; ; {
		args := next(done, size)
		if args == nil {
			break
		}
		sub := c.subcall(c.command, args)
		sub.MaxRemoved = size
		err := sub.runTxn(ctx, sub.names(nil))
		reply := bytes.Clone(sub.Out)
		sub.Free()
		switch refused := err != nil || reply[0] == '-'; {
		case mayFitInPieces(err) && size > 1:
			size /= 2
			continue
		case refused && done > 0:
			return wire.Disconnected
		case refused:
			c.Out, c.Outcome = reply, wire.DataRange
			return err
		}
		n, _ := command.ParseInt(bytes.Trim(reply, ":\r\n"))
		total += n
		done += size
		if c.RemovesRange() && n < int64(size) {
			break
		}
	}
	c.Out = reply.AppendHeader(nil, ':', total)
	c.Outcome = wire.OK
	if c.Is("hmset") {
		c.Out = []byte(reply.OK)
	}
	return nil
}
