package resp

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// What follows is for stores that change records one by one, as a cluster does while it has nodes of the first release.
// There a transaction is its commands one after the other, and a command like DEL is one for each key.

// executeNonAtomic carries out a command that can't be carried out at one moment. The error is [keyspace.ErrNeedsUpgrade] if it can't be
// carried out in parts either.
func (c *call) executeNonAtomic(ctx context.Context) error {
	switch {
	case c.transaction != nil:
		return c.execStepwise(ctx)
	case !c.command.splittable || len(c.args) < 3:
		return keyspace.ErrNeedsUpgrade
	}
	return c.executeInChunks(ctx, 1)
}

// executeInChunks carries out a command that answers with a sum over its keys, such as DEL, for some keys at a time.
func (c *call) executeInChunks(ctx context.Context, size int) error {
	var sum atomic.Int64
	some := func(keys [][]byte) error {
		sub := c.subcall(c.command, slices.Concat(c.args[:1], keys))
		for _, key := range keys {
			sub.inheritWatch(c.watched, key)
		}
		err := sub.runTxn(ctx, sub.names(nil))
		if errors.Is(err, keyspace.ErrNeedsUpgrade) && len(keys) > 1 {
			err = sub.executeInChunks(ctx, 1)
		}
		if err == nil {
			n, _ := integer(bytes.Trim(sub.out, ":\r\n"))
			sum.Add(n)
		}
		sub.Free()
		return err
	}
	var rest [][]byte
	for _, key := range c.args[1:] { // those that are watched first, since nothing takes place if one has changed
		if _, is := c.watched[store.Name{DB: c.db, Key: string(key)}]; !is {
			rest = append(rest, key)
		} else if err := some([][]byte{key}); err != nil {
			return err
		}
	}
	parts := slices.Collect(slices.Chunk(rest, size))
	errs := make([]error, len(parts))
	c.s.engine.Each(len(parts), func(i int) { errs[i] = some(parts[i]) })
	c.out = c.out[:0]
	c.sum(int(sum.Load()))
	if err := errors.Join(errs...); !errors.Is(err, budget.ErrBusy) {
		return err
	}
	return wire.Disconnected // Other parts may have been applied.
}

// watch1 makes the call depend on the version of the record of a key, if that is watched.
func (c *call) inheritWatch(watched map[store.Name]uint64, key []byte) {
	n := store.Name{DB: c.db, Key: string(key)}
	if version, is := watched[n]; is {
		if c.watched == nil {
			c.watched = make(map[store.Name]uint64)
		}
		c.watched[n] = version
	}
}

// part is a call for a part of what this one does.
func (c *call) subcall(cmd *command, args [][]byte) *call {
	return &call{dialect: c.dialect, s: c.s, client: c.client, command: cmd, args: args, db: c.db, arrival: c.arrival,
		lease: c.client.conn.Budget().Work.Lease()}
}

// execStepwise carries out a transaction. The first change of a watched record is on condition of its version, so that
// two transactions that watch the record they change can't both take place.
func (c *call) execStepwise(ctx context.Context) error {
	if err := c.s.engine.Do(ctx, &keyspace.Txn{Watched: c.watched,
		Run: func(*keyspace.Tx) error { return nil }}); err != nil {
		return err
	}
	t, wrote := c.transaction, false
	c.out = appendHeader(c.out[:0], '*', len(t.steps))
	for rest := t.steps; len(rest) > 0; {
		if ctx.Err() != nil {
			return wire.Disconnected // which the client has heard already
		}
		n := c.concurrentSteps(rest)
		subs := make([]*call, n)
		c.s.engine.Each(n, func(i int) { subs[i] = c.step(ctx, &rest[i]) })
		for _, sub := range subs {
			if sub.err == keyspace.ErrWatched && !wrote {
				return sub.err
			}
			wrote = wrote || sub.command.writes
			c.noteResult(nestedResult{command: sub.command, outcome: sub.outcome}, sub.out)
			c.db = sub.db
			from := len(c.out)
			if c.out = append(c.out, sub.out...); len(sub.out) > smallReply && !c.fits(0) {
				c.out, c.replyFull = append(c.out[:from], replyTooLarge...), false
			}
			sub.Free()
		}
		rest = rest[n:]
	}
	return nil
}

// step carries out a command of a transaction.
func (c *call) step(ctx context.Context, st *step) *call {
	sub := c.subcall(st.command, st.args)
	sub.dialect = st.dialect
	if st.do == nil {
		sub.out = []byte(st.staticReply)
		return sub
	}
	names := sub.names(nil)
	if st.writes {
		for _, i := range st.keysOf(st.args) {
			sub.inheritWatch(c.watched, st.args[i])
			delete(c.watched, store.Name{DB: c.db, Key: string(st.args[i])})
		}
	}
	err := sub.runTxn(ctx, names)
	if errors.Is(err, keyspace.ErrNeedsUpgrade) {
		err = sub.executeNonAtomic(ctx)
	}
	if sub.err = c.s.engine.Status(st.name, err); sub.err != nil {
		sub.outcome = outcomeOf(sub.err)
		sub.out = appendError(sub.out[:0], st.command, sub.err)
	}
	return sub
}

// alike is how many of the next steps can be carried out at the same time: the same command for different keys, as when
// a client stores many records at once. One after the other, a few hundred would take longer than the server has.
func (c *call) concurrentSteps(steps []step) int {
	const maxSteps = 64
	keys := make(map[string]struct{})
	for i, st := range steps[:min(len(steps), maxSteps)] {
		if st.do == nil || st.command != steps[0].command || st.keys != oneKey || st.moreKeys != nil {
			return max(i, 1)
		}
		key := string(st.args[1])
		_, twice := keys[key]
		_, watched := c.watched[store.Name{DB: c.db, Key: key}]
		if twice || watched {
			return max(i, 1)
		}
		keys[key] = struct{}{}
	}
	return min(len(steps), maxSteps)
}
