package resp

import (
	"bytes"
	"context"
	"slices"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// This file implements the long delete: a DEL or UNLINK that exceeds maxCommand or maxArguments. Libraries such as
// Flask-Caching clear a cache by passing the whole reply of KEYS to one DEL.
//
//  1. The keys are moved out of the read buffer as they arrive, and are charged to the memory budget. Like a command
//     that MULTI queues, a long delete never waits for that memory, because it already holds some.
//  2. No key is deleted until the whole command has arrived and has passed the checks of any other command.
//  3. The keys are deleted in chunks, one commit after another, so a long delete is not atomic.
//  4. Each chunk restarts the request's timeout. So an outage fails a long delete as quickly as any other command.

const (
	// longArgumentCost is the memory in bytes charged per argument of a long delete, in addition to the argument. It
	// covers a header in a growing slice.
	longArgumentCost = 64
	// A chunk of a long delete has at most this many keys and bytes. Other clients' writes wait for one chunk at most.
	maxChunkKeys  = 4096
	maxChunkBytes = 512 << 10
)

const deleteTooLong = reply.Static("-LIMIT DEL and UNLINK take up to 32 MiB of keys here\r\n")

// A longDelete holds the arguments of a long delete until the command is dispatched.
type longDelete struct {
	args   [][]byte
	size   int // the total size of args in bytes
	memory budget.Lease
}

// add appends a copy of args to the command. It returns an error reply if they do not fit, and otherwise "".
func (d *longDelete) add(args [][]byte) reply.Static {
	size := command.SizeOf(args)
	d.size += size
	if d.size > command.MaxReply {
		return deleteTooLong
	}
	if err := d.memory.Grow(size + longArgumentCost*len(args)); err != nil {
		return memoryRefusal(err)
	}
	d.args = appendCopies(d.args, args)
	return ""
}

// collectLong keeps args, the next arguments of a command that exceeds the parser's limits. It returns an error reply
// if the command is no long delete or does not fit, and otherwise "".
func (cc *clientConn) collectLong(args [][]byte) reply.Static {
	if cc.longDelete == nil {
		if !cc.mayBeLong(cc.s.lookup(args[0])) {
			return tooLong
		}
		cc.longDelete = &longDelete{memory: cc.conn.Budget().Requests.Lease()}
	}
	return cc.longDelete.add(args)
}

// mayBeLong reports whether the client may send c, which may be nil, as a long delete. A transaction cannot contain a
// long delete, because it must fit in one commit. The parser has already stopped a client that lacks the password.
func (cc *clientConn) mayBeLong(c *tableRow) bool {
	if c == nil || !c.Splittable || cc.queue != nil {
		return false
	}
	return cc.conn.Client().Recent().Any() == nil
}

// finishLongDelete handles the long delete whose last arguments are args.
func (cc *clientConn) finishLongDelete(args [][]byte) {
	if refused := cc.longDelete.add(args); refused != "" {
		cc.refuseUnparsed(args, refused)
		return
	}
	cc.handleCommand(cc.longDelete.args)
	cc.dropLongDelete()
}

// dispatchLongDelete dispatches the connection's long delete, whose command is c. The call takes over its memory.
func (cc *clientConn) dispatchLongDelete(c *tableRow) {
	d := cc.longDelete
	for _, key := range d.args[1:] {
		if refused := command.CheckKey(key); refused != "" {
			cc.refuse(refused)
			return
		}
	}
	cc.current.isLongDelete = true
	cc.current.requestBytes = d.memory.Detach(d.memory.Used())
	cc.dispatch(c, d.args)
}

// dropLongDelete discards the connection's long delete, if it has one.
func (cc *clientConn) dropLongDelete() {
	if cc.longDelete != nil {
		cc.longDelete.memory.Release()
		cc.longDelete = nil
	}
}

// executeLongDelete deletes the command's keys chunk by chunk, and replies with the number of keys that existed.
func (c *call) executeLongDelete(ctx context.Context) error {
	keys := c.Args[1:]
	total := 0
	for done := 0; done < len(keys); {
		chunk := firstChunk(keys[done:])
		deleted, err := c.deleteChunk(ctx, chunk)
		if err != nil && done > 0 {
			return wire.Disconnected // The command has been applied in part.
		}
		if err != nil {
			return err
		}
		total += deleted
		done += len(chunk)
		c.client.conn.RestartTimeout(ctx)
	}
	c.Sum(total)
	return nil
}

// firstChunk returns the longest prefix of keys that fits in a chunk.
func firstChunk(keys [][]byte) [][]byte {
	size := 0
	for i, key := range keys {
		size += len(key)
		if i == maxChunkKeys || size > maxChunkBytes {
			return keys[:i]
		}
	}
	return keys
}

// deleteChunk deletes keys with a command of its own, and returns the number of keys that existed.
func (c *call) deleteChunk(ctx context.Context, keys [][]byte) (int, error) {
	if ctx.Err() != nil {
		return 0, keyspace.ErrNotExecuted
	}
	sub := c.subcall(c.command, slices.Concat(c.Args[:1], keys))
	defer sub.Free()
	sub.Do(ctx)
	if sub.err != nil {
		return 0, sub.err
	}
	deleted, isNumber := command.ParseInt(bytes.Trim(sub.Out, ":\r\n"))
	if !isNumber { // The keys are valid, so only the memory limit causes an error reply.
		return 0, keyspace.ErrMemoryLimit
	}
	return int(deleted), nil
}
