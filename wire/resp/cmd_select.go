package resp

import (
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
	"github.com/distcache/distcache/wire/resp/internal/reply"
)

// selectDB executes SELECT outside transactions and scripts.
func (cc *clientConn) selectDB(args [][]byte) reply.Static {
	db, err := command.ParseDB(args[1])
	if err == nil && cc.lacksDatabase(db) {
		err = command.NoSuchDB
	}
	cc.selectRefused.Store(err != nil)
	if err != nil {
		return err.(reply.Static)
	}
	cc.s.clients.withLock(func() { cc.db = db })
	return reply.OK
}

// lacksDatabase reports whether the store has confirmed that it does not have the database db.
//
// If the store cannot tell, as in an outage, SELECT must succeed. php-redis and ioredis ignore a refusal, and would use
// another application's database. The commands that follow fail if the database turns out to be missing.
func (cc *clientConn) lacksDatabase(db uint8) bool {
	if !codec.IsHighDB(db) {
		return false
	}
	ctx := cc.conn.NewContext()
	defer ctx.Cancel()
	return cc.s.store.CheckDatabase(ctx, db) == wire.IDRange
}

// selectNested executes SELECT inside a transaction or a script.
func (c *call) selectNested() error {
	db, err := c.ParseDB(c.Args[1])
	if err != nil {
		db = c.DB // An earlier SELECT of the transaction still takes effect.
	}
	c.afterReply = func() {
		c.client.selectRefused.Store(err != nil)
		c.s.clients.withLock(func() { c.client.db = db })
	}
	if err != nil {
		return err
	}
	c.DB = db
	c.OK()
	return nil
}
