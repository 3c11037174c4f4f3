package memcache

import "net"

// A DatabaseConns serves single connections to a database, for tests that need no listener.
type DatabaseConns struct {
	Server *Server
	DB     uint8
}

func (d DatabaseConns) ServeConn(nc net.Conn) error {
	return d.Server.core.ServeSession(nc, d.Server.openIn(d.DB))
}
