package resp

import (
	"context"
	"slices"

	"github.com/distcache/distcache/internal/base/strarena"
	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/store"
)

// mget executes MGET. One read is atomic, so the command needs no transaction if that read returns all values. The
// reply is then written straight to the connection's output buffer. In all other cases, including a lack of memory, a
// transaction takes over.
func (c *call) mget(ctx context.Context) error {
	c.Direct = false
	keys := c.Args[1:]
	isInvalid := func(key []byte) bool { return command.CheckKey(key) != "" }
	work := command.ArgumentWork * len(keys)
	if len(keys) > wire.MaxParts || slices.ContainsFunc(keys, isInvalid) || c.lease.Prepare(work) != nil {
		return c.runTxn(ctx, c.names(nil))
	}
	names := namesIn(c.DB, keys)
	records, err := c.s.engine.LoadAll(ctx, c.client.conn.Client(), names, &c.lease)
	switch {
	case resend.NoResponse(err), err == wire.Denied:
		return err
	case err != nil:
		return c.runTxn(ctx, names)
	}
	lacksValue := slices.ContainsFunc(records, func(r wire.Record) bool { return r.LeftOut })
	if lacksValue || c.lease.Grow(work+command.ReplyCopies*command.SizeOfValues(records)) != nil {
		return c.runTxn(ctx, names, records...)
	}
	c.FoundAll, c.Direct = records, true
	return nil
}

// namesIn returns the names of keys in database db. They share one allocation.
func namesIn(db uint8, keys [][]byte) []store.Name {
	size := 0
	for _, key := range keys {
		size += len(key)
	}
	var arena strarena.Arena
	arena.Grow(size)
	names := make([]store.Name, len(keys))
	for i, key := range keys {
		names[i] = store.Name{DB: db, Key: arena.String(key)}
	}
	return names
}
