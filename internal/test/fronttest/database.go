package fronttest

import "net"

// A DatabaseServer is a memcached server, which can give the clients of each listener a database.
type DatabaseServer interface {
	ServeDatabase(l net.Listener, db uint8) error
	Close() error
}

// InDatabase returns a view of s whose Serve method serves the database db.
func InDatabase(s DatabaseServer, db uint8) Server { return inDatabase{s, db} }

type inDatabase struct {
	DatabaseServer
	db uint8
}

func (s inDatabase) Serve(l net.Listener) error { return s.ServeDatabase(l, s.db) }
