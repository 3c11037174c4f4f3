package peernet

import (
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// dialedConns tracks the open outgoing connections of a Layer. Raft's transport pools them per server, and never
// closes those to a member that has left.
type dialedConns struct {
	mu   sync.Mutex
	open map[*dialedConn]struct{}
}

// A dialedConn is a connection that dialedConns tracks until it is closed.
type dialedConn struct {
	net.Conn
	to serverid.ID
	in *dialedConns
}

func (c *dialedConn) Close() error {
	c.in.mu.Lock()
	delete(c.in.open, c)
	c.in.mu.Unlock()
	return c.Conn.Close()
}

// add tracks conn, a new connection to the server to, and closes the connections to other servers that are no longer
// members. Every new member takes a new connection, so the number of connections stays bounded.
func (d *dialedConns) add(conn net.Conn, to serverid.ID, isMember func(serverid.ID) bool) net.Conn {
	added := &dialedConn{Conn: conn, to: to, in: d}
	d.mu.Lock()
	others := slices.Collect(maps.Keys(d.open))
	if d.open == nil {
		d.open = make(map[*dialedConn]struct{})
	}
	d.open[added] = struct{}{}
	d.mu.Unlock()
	for _, c := range others {
		if c.to != to && !isMember(c.to) {
			c.Close()
		}
	}
	return added
}
