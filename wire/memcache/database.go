package memcache

import (
	"fmt"
	"net"

	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// This file serves the databases other than 0. A memcached client cannot select a database, so its listener decides.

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
