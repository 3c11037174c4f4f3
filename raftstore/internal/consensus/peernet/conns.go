package peernet

import (
	"net"
	"sync"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Bounds of the connections that a peer port has open. When one is reached, a connection of the same kind is closed, so
// that whoever opens many shuts nobody else out: the oldest of a node; of the others, one that package fair chooses.
const (
	maxUnidentified = 128 // that have not said yet whose they are, or not proved it
	maxPerNode      = 32  // of one node; a node of this program has about ten
	maxNonMembers   = 64  // of all nodes together that are no members of this node's cluster
)

// An accepted connection counts towards the limits of its Mux until it is closed.
type accepted struct {
	net.Conn          // with TLS, if the port has that
	raw      net.Conn // without
	at       *conns

	from  serverid.ID // the sender; empty while it greets
	since uint64      // increases from connection to connection
}

// Close may be called by any goroutine, and more than once.
func (c *accepted) Close() error {
	c.at.leave(c)
	return c.Conn.Close()
}

// NetConn is the connection beneath TLS, as that of tls.Conn. Closing it never waits for the peer.
func (c *accepted) NetConn() net.Conn { return c.raw }

// drop closes the connection without a last word to the peer, who may not take it.
func (c *accepted) drop() {
	c.at.leave(c)
	c.raw.Close()
}

// conns are the open connections of a peer port.
type conns struct {
	mu           sync.Mutex
	open         map[*accepted]struct{}
	unidentified fair.Conns[*accepted]
	nonMembers   fair.Conns[*accepted]
	clock        uint64
	closed       bool
}

func newConns() *conns { return &conns{open: make(map[*accepted]struct{})} }

// enter adds a new connection; false after close.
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

// greeted notes whose a connection is.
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

// add adds a connection to those of its kind, and closes one of them if there are so many. Called with mu held.
func (p *conns) add(kind *fair.Conns[*accepted], limit int, c *accepted) {
	if kind.Len() >= limit {
		if other, ok := kind.Take(); ok {
			p.drop(other)
		}
	}
	kind.Add(c, c.raw.RemoteAddr())
}

// evictOldest closes the oldest connection of a node that has too many. Called with mu held.
func (p *conns) evictOldest(from serverid.ID) {
	var oldest *accepted
	n := 0
	for c := range p.open {
		if c.from != from {
			continue
		}
		if n++; oldest == nil || c.since < oldest.since {
			oldest = c
		}
	}
	if n >= maxPerNode {
		p.drop(oldest)
	}
}

// drop closes a connection without a last word to the peer, who may not take it. Called with mu held.
func (p *conns) drop(c *accepted) {
	p.forget(c)
	c.raw.Close()
}

// forget takes a connection out. Called with mu held.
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

// has tells whether a connection is open.
func (p *conns) has(c *accepted) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.open[c]
	return ok
}

// close closes all connections, and those that come later.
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
