package peernet

import (
	"net"
	"sync"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// These constants limit the connections that the peer port keeps open. When a limit is reached, an existing connection
// that counts towards the same limit is closed, so that a flood cannot lock out other nodes. At the per-node limit, the
// node's oldest connection is closed. At the other limits, package fair chooses the connection.
const (
	maxUnidentified = 128 // maxUnidentified limits the connections that have not yet sent and proved a server ID.
	maxPerNode      = 32  // maxPerNode limits the connections from one node. A healthy node has about ten.
	maxNonMembers   = 64  // maxNonMembers limits the total connections from nodes that are not members of this cluster.
)

// An accepted is an incoming connection on the peer port. It counts towards the Mux's connection limits until it is
// closed.
type accepted struct {
	net.Conn          // Conn includes the TLS layer if TLS is enabled.
	raw      net.Conn // raw is the underlying connection, without TLS.
	at       *conns

	from  serverid.ID // from is the sender's server ID. It is empty until the connection header has been read.
	since uint64      // since is a sequence number that orders connections by age.
}

// Close closes the connection and stops tracking it. It is safe to call concurrently and more than once.
func (c *accepted) Close() error {
	c.at.leave(c)
	return c.Conn.Close()
}

// NetConn returns the connection beneath TLS, like tls.Conn.NetConn. Closing the returned connection never blocks on
// the peer.
func (c *accepted) NetConn() net.Conn { return c.raw }

// drop closes the connection without sending a TLS close alert, which could block if the peer is not reading.
func (c *accepted) drop() {
	c.at.leave(c)
	c.raw.Close()
}

// conns tracks the open connections of a peer port and enforces the connection limits.
type conns struct {
	mu           sync.Mutex
	open         map[*accepted]struct{}
	unidentified fair.Conns[*accepted]
	nonMembers   fair.Conns[*accepted]
	clock        uint64
	closed       bool
}

func newConns() *conns { return &conns{open: make(map[*accepted]struct{})} }

// enter starts tracking a new connection. It returns false if close has been called.
func (p *conns) enter(c *accepted) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.add(&p.unidentified, maxUnidentified, c)
	p.clock++
	c.at, c.since = p, p.clock
	p.open[c] = struct{}{}
	return true
}

// identified records that the connection c belongs to the server from, and applies the per-node and non-member
// connection limits.
func (p *conns) identified(c *accepted, from serverid.ID, member bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unidentified.Remove(c)
	if _, open := p.open[c]; !open {
		return
	}
	p.evictOldest(from)
	c.from = from
	if !member {
		p.add(&p.nonMembers, maxNonMembers, c)
	}
}

// add adds the connection c to a group of connections that share a limit. If the group is already at its limit, add
// first closes one of the group's connections. p.mu must be held.
func (p *conns) add(kind *fair.Conns[*accepted], limit int, c *accepted) {
	if kind.Len() >= limit {
		if other, ok := kind.Take(); ok {
			p.drop(other)
		}
	}
	kind.Add(c, c.raw.RemoteAddr())
}

// evictOldest closes the oldest connection of the server from if that server has reached maxPerNode connections. p.mu
// must be held.
func (p *conns) evictOldest(from serverid.ID) {
	var oldest *accepted
	n := 0
	for c := range p.open {
		if c.from != from {
			continue
		}
		n++
		if oldest == nil || c.since < oldest.since {
			oldest = c
		}
	}
	if n >= maxPerNode {
		p.drop(oldest)
	}
}

// drop closes c without sending a TLS close alert, which could block if the peer is not reading. p.mu must be held.
func (p *conns) drop(c *accepted) {
	p.forget(c)
	c.raw.Close()
}

// forget stops tracking the connection c. p.mu must be held.
func (p *conns) forget(c *accepted) {
	delete(p.open, c)
	p.unidentified.Remove(c)
	p.nonMembers.Remove(c)
}

func (p *conns) leave(c *accepted) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forget(c)
}

// has reports whether the connection c is still open.
func (p *conns) has(c *accepted) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.open[c]
	return ok
}

// close closes all open connections, and makes enter reject new connections.
func (p *conns) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for c := range p.open {
		c.raw.Close()
	}
}

func (p *conns) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}
