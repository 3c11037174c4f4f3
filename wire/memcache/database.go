package memcache

import (
	"context"
	"fmt"
	"net"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file serves the databases other than 0. A memcached client cannot select a database, so its listener decides.
//
// A store.Request cannot name a database. So outside database 0, every command is a transaction, except for the
// shortcuts op.load and op.put.

// ServeDatabase is like [Server.Serve], but the clients of l use the database db instead of database 0. Their flush_all
// empties only that database. If the store has no such database, ServeDatabase closes l and returns an error. A
// store that is not a [store.Keyspace] has only database 0. Requests for a database that the store lacks fail.
func (s *Server) ServeDatabase(l net.Listener, db uint8) error {
	isMissing := db != 0 && s.store.Keyspace == nil || codec.IsHighDB(db) && s.store.Databases == nil
	if db >= wire.Databases || isMissing {
		l.Close()
		return fmt.Errorf("memcache: the store has no database %d", db)
	}
	return s.core.ServeSessions(l, s.openIn(db))
}

// openIn returns a function that creates the handler for a new connection to the database db.
func (s *Server) openIn(db uint8) func(*serve.Conn) serve.Session {
	return func(c *serve.Conn) serve.Session { return &handler{server: s, conn: c, db: db} }
}

// isPlainGet reports whether the command only reads a record with its value.
func (o *op) isPlainGet() bool { return !o.Writes() && !o.omitValue }

// load executes a plain get without a transaction, so that it can share a read with the gets of other connections.
// Through a proxy, the get then takes 0.7 of the CPU time. load returns false if memory is short. The caller must then
// use a transaction, which waits for memory.
func (o *op) load(ctx context.Context) bool {
	name := store.Name{DB: o.db, Key: string(o.key)}
	if o.s.engine.Expect(&o.lease, name) != nil {
		return false
	}
	r, err := o.s.engine.Load(ctx, o.client, name)
	if err == nil && (r.Version == 0 || r.Type != wire.TypeString) {
		r, err = wire.Record{}, wire.NotOK
	}
	if o.lease.Grow(2*len(r.Value)) != nil { // for the value and its encoded copy
		o.lease.Release()
		return false
	}
	o.set(outcome{Record: r, err: err})
	return true
}

// put executes a blind write without a transaction, if the store is in memory. It reports whether it has done so.
func (o *op) put(ctx context.Context) bool {
	if o.client != nil { // Only a transaction checks access rules.
		return false
	}
	r := wire.Record{Value: o.value, Flags: o.flags}
	o.timeout.applyTo(&r)
	version, done, err := o.s.engine.PutInMemory(ctx, store.Name{DB: o.db, Key: string(o.key)}, &r)
	if done {
		r.Version = version
		o.set(outcome{Record: r, err: err})
	}
	return done
}

// getNow executes o on the connection's goroutine and responds, if o is a plain get outside database 0 that cannot
// block. It reports whether it has done so. keyspace.Dispatch has this shortcut only for single store requests. On a
// node that reads its own state, it saves a third of a get's CPU time.
func (h *handler) getNow(o *op) bool {
	if o.db == 0 || !o.isPlainGet() || !h.server.store.IsNonBlocking(store.Load) {
		return false
	}
	if _, knowsRights := o.client.Current(); !knowsRights || h.conn.MustBegin(keyspace.Queue) {
		return false
	}
	ctx := h.conn.NewContext()
	defer ctx.Cancel()
	defer o.Free()
	if !o.load(ctx) {
		return false
	}
	h.conn.AnswerPrepaid(o, o.lease.Detach(2*o.Size()))
	return true
}

// reportMissingDatabase tells the operator that the command has failed because the store does not have the client's
// database. The client sees only a temporary failure.
func (o *op) reportMissingDatabase() {
	cause := "the custom store has only database 0; implement store.Keyspace"
	if codec.IsHighDB(o.db) {
		cause = "the custom store does not have this database; implement CountDatabases"
	}
	o.s.refusalLog.WarnOf("database", "memcached command refused, because "+cause, "database", o.db)
	o.conn.AddSymptom(symptom.Symptom{Cause: symptom.NotYet, Command: o.command.String()}, 1)
}
