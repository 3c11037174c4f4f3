// Package peerrpc has what nodes say to each other, beside Raft's own requests: [Peers] asks, and a [Service] answers.
package peerrpc

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/wire/client"
)

const (
	dialTimeout = time.Second
	redialPause = 50 * time.Millisecond // after a failed dial, before the next to the same address
	maxInFlight = 1 << 14
	maxConns    = 64
)

var (
	errOtherLeader = errors.New("another node leads")
	errAbandoned   = errors.New("connection given up")
)

// Peers keeps one connection to each node that this one asks things.
type Peers struct {
	network  peernet.Network
	security peernet.Security
	self     func() serverid.ID
	Failed   func(peernet.Peer) // nil, or told of each node that could not be reached; must not block
	ctx      context.Context    // ends with close
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	mu     sync.Mutex
	conns  map[peernet.Peer]*peerConn
	closed bool
}

func New(network peernet.Network, security peernet.Security, self func() serverid.ID) *Peers {
	p := &Peers{network: network, security: security, self: self, conns: make(map[peernet.Peer]*peerConn)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Close closes the connections and waits for what the peers have started. Requests under way fail, as do all later
// ones.
func (p *Peers) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel()
	p.Reset()
	p.wg.Wait()
}

// Reset closes the connections, which are in the name of the server that this node was. Requests open new ones.
func (p *Peers) Reset() {
	p.mu.Lock()
	conns := p.conns
	p.conns = make(map[peernet.Peer]*peerConn)
	p.mu.Unlock()
	for _, c := range conns {
		c.close()
	}
}

// spawn runs f in a goroutine for which close waits; false when it has been called.
func (p *Peers) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.wg.Go(f)
	return true
}

// to is what there is of a connection to a node, nil after close.
func (p *Peers) connFor(to peernet.Peer) *peerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	c := p.conns[to]
	if c == nil {
		if len(p.conns) >= maxConns { // of nodes long gone, most of them; those in use come back
			for _, old := range p.conns {
				p.wg.Go(old.close)
			}
			clear(p.conns)
		}
		c = &peerConn{}
		p.conns[to] = c
	}
	return c
}

// known is what there is of a connection to a node already, nil for nothing.
func (p *Peers) lookup(to peernet.Peer) *peerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[to]
}

// live is the connection to a node, if there is one already.
func (p *Peers) live(to peernet.Peer) *client.Conn {
	c := p.lookup(to)
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.live()
}

// NameAt is the name that the node at the other end of a connection has proved, empty if it has proved none.
func (p *Peers) NameAt(to peernet.Peer) string {
	c := p.lookup(to)
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// Drop closes the connection to a node: requests under way there fail, as do those that wait for it to be opened.
func (p *Peers) Drop(to peernet.Peer) {
	if c := p.lookup(to); c != nil {
		c.drop(errOtherLeader)
	}
}

// get finds a live connection to a node, or waits until one has been opened, for as long as ctx allows.
func (p *Peers) get(ctx context.Context, to peernet.Peer) (*client.Conn, error) {
	c := p.connFor(to)
	if c == nil {
		return nil, errs.ErrClosed
	}
	conn, a, err := p.liveOrDial(c, to)
	if a == nil {
		return conn, err
	}
	select {
	case <-a.done:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// begin finds a live connection, or the attempt to open one that is to be waited for, which it begins unless one is
// under way.
func (p *Peers) liveOrDial(c *peerConn, to peernet.Peer) (*client.Conn, *attempt, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.live(); conn != nil {
		return conn, nil, nil
	}
	switch {
	case c.closed:
		return nil, nil, errAbandoned
	case c.attempt != nil:
		return nil, c.attempt, nil
	case c.err != nil && time.Since(c.failed) < redialPause:
		return nil, nil, c.err
	}
	a, lost := &attempt{done: make(chan struct{})}, c.conn
	if !p.spawn(func() { p.connect(to, c, a, lost) }) {
		return nil, nil, errs.ErrClosed
	}
	c.attempt, c.conn = a, nil
	return nil, a, nil
}

// connect carries out an attempt. Its time limit is its own, not that of the call that happened to come first. The
// connection before it is lost; this waits for its end.
func (p *Peers) connect(to peernet.Peer, c *peerConn, a *attempt, lost *client.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, dialTimeout)
	nc, name, err := peernet.DialPeer(ctx, p.network, p.security, p.self(), to)
	cancel()
	if err != nil && p.Failed != nil {
		p.Failed(to)
	}
	c.opened(a, nc, name, err)
	if lost != nil {
		lost.Close()
	}
}

// A peerConn is the connection to one node. mu is held for moments only, whatever the network does.
type peerConn struct {
	mu      sync.Mutex
	conn    *client.Conn
	name    string   // of the node at the other end, if that was proved
	attempt *attempt // under way, instead of conn
	closed  bool
	failed  time.Time // when the last attempt failed
	err     error     // of that
}

// An attempt to connect is shared by all that wait for it.
type attempt struct {
	done chan struct{} // closed when it has ended, with one of these
	conn *client.Conn
	err  error
}

func (a *attempt) end(conn *client.Conn, err error) {
	a.conn, a.err = conn, err
	close(a.done)
}

// live is the connection unless there is none or it is lost. Called with mu held.
func (c *peerConn) live() *client.Conn {
	if c.conn == nil || c.conn.Err() != nil {
		return nil
	}
	return c.conn
}

// opened ends an attempt, unless it was given up meanwhile.
func (c *peerConn) opened(a *attempt, nc net.Conn, name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.attempt != a {
		if err == nil {
			nc.Close()
		}
		return
	}
	c.attempt, c.err, c.name = nil, err, name
	if err != nil {
		c.failed = time.Now()
	} else {
		cfg := client.ConnConfig{Rules: Responses, MaxInFlight: maxInFlight, SmallFirst: true}
		c.conn = client.NewConn(nc, cfg)
	}
	a.end(c.conn, err)
}

// drop gives the connection up, or the attempt to open one, because of err.
func (c *peerConn) drop(err error) {
	c.mu.Lock()
	conn, a := c.conn, c.attempt
	c.attempt = nil
	c.mu.Unlock()
	if a != nil {
		a.end(nil, err)
	}
	if conn != nil {
		conn.Abort(err)
	}
}

// close drops the connection for good, and waits for its end.
func (c *peerConn) close() {
	c.mu.Lock()
	c.closed = true
	conn := c.conn
	c.mu.Unlock()
	c.drop(errAbandoned)
	if conn != nil {
		conn.Close()
	}
}
