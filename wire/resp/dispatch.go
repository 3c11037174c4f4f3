package resp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A call is a [keyspace.Order].

// begin executes a command about records, after all earlier commands of the connection.
func (cc *clientConn) dispatch(c *command, args [][]byte) {
	o := &cc.current
	o.dialect, o.s, o.client, o.command, o.args, o.db, o.arrival = cc.dialect, cc.s, cc, c, args, cc.db, cc.conn.Arrival()
	o.user, o.lease = cc.user, cc.conn.Budget().Work.Lease()
	if c.mayBlock(args) {
		cc.conn.Drain() // The command's timeout starts when the earlier commands have finished.
		cc.beginBlocking(o)
	} else {
		cc.drainFirst = c.immediate // WATCH and EXEC change the state with which later commands are parsed.
		keyspace.Dispatch(cc.s.engine, cc.conn, o)
	}
	cc.current = call{}
}

// Request implements [keyspace.Order]: a string of database 0 is read, stored or deleted directly.
func (c *call) Request() (store.Request, bool) {
	if c.command.request == nil || c.db != 0 || checkKey(c.args[1]) != "" {
		return store.Request{}, false
	}
	r := store.Request{ID: c.args[1]}
	c.direct = c.command.request(c, &r)
	return r, c.direct
}

// load is command.request of a command that reads a string.
func (c *call) load(r *store.Request) bool {
	r.Op = store.Load
	return true
}

// Heard implements [keyspace.Order].
func (c *call) OnResult(r store.Result) {
	c.outcome = wire.OK
	c.found = wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout, Version: r.Version}
	switch {
	case r.Err == nil:
	case !c.command.writes && errors.Is(r.Err, wire.OtherType):
		c.found = wire.Record{Version: 1, Type: wire.TypeHash} // or another that is no string
	default:
		if c.err = c.s.engine.Status(c.command.name, r.Err); c.err == wire.NotOK || c.err == wire.MatchingSession {
			c.outcome, c.err = c.err.(wire.Status), nil
		}
	}
}

// Do implements [keyspace.Order].
func (c *call) Do(ctx context.Context) {
	var err error
	switch {
	case c.transaction != nil:
		err = c.runTxn(ctx, c.transaction.names(c))
	case c.command.singleRead:
		err = c.read(ctx)
	default:
		err = c.runTxn(ctx, c.names(nil))
	}
	switch {
	case errors.Is(err, keyspace.ErrNeedsUpgrade):
		err = c.executeNonAtomic(ctx)
	case errors.Is(err, keyspace.ErrTooLarge) && c.transaction == nil && c.command.splittable:
		err = c.executeInChunks(ctx, wire.MaxParts/2)
	}
	c.err = c.s.engine.Status(c.command.name, err)
}

// read carries out a command that needs one record and no more.
func (c *call) read(ctx context.Context) (err error) {
	c.memory = &c.lease
	for {
		if err = c.tryRead(ctx); err != budget.ErrBusy {
			return err
		}
		c.found, c.out, c.replyCharged = wire.Record{}, nil, 0
		if err = c.lease.Wait(ctx); err != nil {
			return err
		}
	}
}

// maxDirectValue is the largest value whose reply and scratch space are small enough not to be charged.
const maxDirectValue = 4 << 10

// tryRead is read without waiting for memory.
func (c *call) tryRead(ctx context.Context) (err error) {
	c.direct, c.starved = false, false
	if checkKey(c.args[1]) == "" { // otherwise carryOut refuses it
		name := store.Name{DB: c.db, Key: string(c.args[1])}
		if err = c.s.engine.Expect(c.memory, name); err != nil {
			return err
		}
		if c.found, err = c.s.engine.Load(ctx, name); err != nil {
			return err
		}
		if !c.command.amplifies && len(c.found.Value) <= maxDirectValue && c.requestBytes == 0 {
			c.direct = true // the answer is made where it goes
			return nil
		}
	}
	if err = c.reserve(len(c.found.Value)); err == nil {
		err = c.execute()
	} else if err == overMemoryLimit {
		err = keyspace.ErrMemoryLimit
	}
	c.releaseScratch(0)
	c.found = wire.Record{}
	return err
}

// work executes the command as a transaction of its own.
func (c *call) runTxn(ctx context.Context, names []store.Name) error {
	err := c.s.engine.Do(ctx, c.newTxn(names))
	c.endTxn(err)
	return err
}

// newWork returns a work that executes the command, starting with the records of names.
func (c *call) newTxn(names []store.Name) *keyspace.Txn {
	db, w := c.db, &keyspace.Txn{Names: names, Writes: c.command.writes, Brief: c.command.metaOnly,
		Watched: c.watched, Memory: &c.lease}
	c.memory = &c.lease
	if c.transaction != nil {
		w.Writes = c.transaction.writes
	}
	if c.command.functions {
		w.Reads = []store.Name{functionsName}
	}
	if c.blocking && !mutant.GoneWaiterPops {
		w.Abandoned = c.client.conn.Over
	}
	w.Run = func(tx *keyspace.Tx) error {
		c.releaseReply(0)
		c.tx, c.db, c.out, c.direct, c.starved = tx, db, nil, false, false
		c.changed, c.afterReply, c.results = nil, nil, nil
		err := c.execute()
		if err != nil {
			c.releaseReply(0)
			c.out, c.tx = nil, nil
		}
		return err
	}
	return w
}

// endTxn wakes the clients that wait for what the command has stored.
func (c *call) endTxn(err error) {
	if c.tx = nil; err == nil {
		c.s.waiters.changed(c.changed)
	}
}

// maxGroupedArgs is the most arguments of a command that shares a commit with its neighbours in a pipeline.
const maxGroupedArgs = 1024

// Work implements [keyspace.Order]. Scripts and the commands that name all their keys can be part of a group.
func (c *call) Txn() *keyspace.Txn {
	if cmd := c.command; cmd.keys == noKeys && cmd.moreKeys == nil || cmd.undeclaredKeys || cmd.immediate ||
		len(c.args) > maxGroupedArgs {
		return nil
	}
	w := c.newTxn(c.names(nil))
	run := w.Run
	w.Run = func(tx *keyspace.Tx) error {
		err := run(tx)
		if err == nil && (string(c.out) == string(replyTooLarge) || string(c.out) == string(overMemoryLimit)) {
			return keyspace.ErrMemoryLimit // There may be enough memory when the command is executed alone.
		}
		return err
	}
	return w
}

// Worked implements [keyspace.Order].
func (c *call) OnTxnDone(err error) {
	c.endTxn(err)
	c.err = c.s.engine.Status(c.command.name, err)
}

// Writes implements [keyspace.Order].
func (c *call) Writes() bool { return c.command.writes }

// InDoubt implements [keyspace.Order].
func (c *call) InDoubt() bool { return c.err == wire.Disconnected }

// Size implements [keyspace.Order].
func (c *call) Size() int {
	if c.direct {
		return len(c.found.Value)
	}
	return len(c.out)
}

// Own implements [keyspace.Order].
func (c *call) Own(keep func(parts ...[]byte) []byte) (overhead int) {
	kept, args := keep(c.args...), slices.Grow(c.argsBuf[:0], len(c.args))
	for _, arg := range c.args {
		args = append(args, kept[:len(arg):len(arg)])
		kept = kept[len(arg):]
	}
	if c.args = args; len(args) > len(c.argsBuf) {
		overhead = sliceCost * len(args)
	}
	return overhead
}

// AppendAnswer implements [serve.Answer].
func (c *call) AppendAnswer(dst []byte) []byte {
	from := len(dst)
	switch {
	case c.err == keyspace.ErrWatched:
		c.outcome, dst = wire.OtherVersion, c.appendNullArray(dst)
	case c.err != nil:
		c.outcome = outcomeOf(c.err)
		dst = appendError(dst, c.command, c.err)
	case !c.direct:
		dst = append(dst, c.out...)
	case c.command.writes:
		c.out = dst
		c.command.stored(c, c.outcome == wire.OK)
		dst = c.out
	default:
		c.out = dst
		c.execute() // which has all that it needs
		dst = c.out
	}
	if c.afterReply != nil && c.err == nil {
		c.afterReply()
	}
	c.recordResult(c.outcome, dst[from:])
	return dst
}

// Free implements [keyspace.Order].
func (c *call) Free() {
	c.lease.Release()
	c.replyCharged, c.out, c.tx = 0, nil, nil
}

// AppendFailure implements [serve.Request].
func (c *call) AppendFailure(dst []byte) []byte {
	c.client.conn.Budget().Requests.Give(c.requestBytes)
	c.s.errors.add("ERR")
	c.s.countOne(c.command, wire.Disconnected, time.Since(c.arrival)) // without endings, which may still change
	return appendError(dst, c.command, wire.Disconnected)
}

// end is called when the command is answered.
func (c *call) recordResult(outcome wire.Status, answer []byte) {
	c.client.conn.Budget().Requests.Give(c.requestBytes)
	c.s.count(c, outcome, answer)
}

func outcomeOf(err error) wire.Status {
	switch err {
	case keyspace.ErrTooLarge, keyspace.ErrMemoryLimit, budget.ErrBusy:
		return wire.DataRange
	}
	return wire.Disconnected
}
