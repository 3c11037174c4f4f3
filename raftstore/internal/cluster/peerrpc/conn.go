// Package peerrpc implements the requests that nodes send each other in addition to Raft's own RPCs, such as forwarded
// reads and writes and membership changes. [Peers] is the client, and [Service] is the server.
package peerrpc

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/wire/client"
)

const (
	dialTimeout = time.Second
	// redialPause is how long requests to a peer get the error of a failed dial, instead of dialing again.
	redialPause = 50 * time.Millisecond
	maxInFlight = 1 << 14
	maxConns    = 64
	// maxSilence is how long a peer may owe a response and send nothing, before new requests get a new connection.
	// TCP's own timeouts miss a dead connection if a relay, such as a service mesh, acknowledges the bytes.
	maxSilence = 10 * time.Second
	// retirePoll is how often a replaced connection is checked for requests in flight.
	retirePoll = time.Second
)

var (
	errOtherLeader = errors.New("the leader has changed")
	errAbandoned   = errors.New("connection abandoned")
)

// Peers sends requests to other nodes, and keeps one connection to each. It is safe for concurrent use.
type Peers struct {
	network  peernet.Network
	security peernet.Security
	self     func() serverid.ID
	Failed   func(peernet.Peer) // Failed, if not nil, is called when a peer cannot be dialed. It must not block.
	ctx      context.Context    // ctx is canceled by Close.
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

// Close closes all connections and waits for the background goroutines. Requests in flight fail, as do all later
// requests.
func (p *Peers) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cancel()
	p.Reset()
	p.wg.Wait()
}

// Reset closes all connections, and later requests open new ones. Call it after this node's server ID changes, because
// each connection is bound to that ID.
func (p *Peers) Reset() {
	p.mu.Lock()
	conns := p.conns
	p.conns = make(map[peernet.Peer]*peerConn)
	p.mu.Unlock()
	for _, c := range conns {
		c.close()
	}
}

// spawn runs f in a goroutine that Close waits for. It returns false, without running f, if Close has been called.
func (p *Peers) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.wg.Go(f)
	return true
}

// connFor returns the connection state for a peer, and creates it if necessary. It returns nil after Close.
func (p *Peers) connFor(to peernet.Peer) *peerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	c := p.conns[to]
	if c == nil {
		// Close all connections when the table is full, because most of them lead to nodes that no longer exist.
		// Connections that are still needed are reopened.
		if len(p.conns) >= maxConns {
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

// lookup returns the existing connection state for a peer, or nil.
func (p *Peers) lookup(to peernet.Peer) *peerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[to]
}

// live returns the open connection to a peer, or nil. It never dials.
func (p *Peers) live(to peernet.Peer) *client.Conn {
	c := p.lookup(to)
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.live()
}

// NameAt returns the node name that the peer proved with its TLS certificate, or "" if it has not proved one.
func (p *Peers) NameAt(to peernet.Peer) string {
	c := p.lookup(to)
	if c == nil {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// Drop closes the connection to a peer. Requests that are in flight or waiting for the dial fail.
func (p *Peers) Drop(to peernet.Peer) {
	if c := p.lookup(to); c != nil {
		c.drop(errOtherLeader)
	}
}

// Expand returns one IP:PORT for each address of the host name in address; see [hostcache.Expand].
func (p *Peers) Expand(ctx context.Context, address string) []string {
	return hostcache.Expand(ctx, p.network, address)
}

// get returns an open connection to a peer, dialing if necessary. It waits until the dial ends or ctx is done.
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

// liveOrDial returns the open connection of c if there is one. Otherwise it returns the dial attempt to wait for, and
// starts one unless one is already in flight.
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
	if lost != nil {
		c.retiring = append(c.retiring, lost)
	}
	return nil, a, nil
}

// connect dials the peer and stores the result in a. The dial has its own timeout instead of a caller's context,
// because several callers wait for it. The parameter lost is the previous connection to the peer, or nil; connect
// retires it after the dial.
func (p *Peers) connect(to peernet.Peer, c *peerConn, a *attempt, lost *client.Conn) {
	ctx, cancel := context.WithTimeout(p.ctx, dialTimeout)
	nc, name, err := peernet.DialPeer(ctx, p.network, p.security, p.self(), to)
	cancel()
	if err != nil && p.Failed != nil {
		p.Failed(to)
	}
	c.opened(a, nc, name, err)
	if lost != nil {
		c.retire(lost)
	}
}

// A peerConn holds the connection to one peer, or the attempt to open it. mu is never held during network I/O.
type peerConn struct {
	mu      sync.Mutex
	conn    *client.Conn
	name    string   // name is the node name that the peer proved with its certificate, or "".
	attempt *attempt // attempt is the dial in flight, or nil.
	closed  bool
	failed  time.Time // failed is when the last dial failed.
	err     error     // err is the error of the last dial.
	// retiring holds the replaced connections that are not closed yet.
	retiring []*client.Conn
}

// An attempt is one dial to a peer. All callers that need the connection share it.
type attempt struct {
	done chan struct{} // done is closed once conn or err has been set.
	conn *client.Conn
	err  error
}

func (a *attempt) end(conn *client.Conn, err error) {
	a.conn, a.err = conn, err
	close(a.done)
}

// live returns the connection, or nil if there is none, or if it has failed or is silent. c.mu must be held.
func (c *peerConn) live() *client.Conn {
	if c.conn == nil || c.conn.Err() != nil || c.conn.Silence() >= maxSilence {
		return nil
	}
	return c.conn
}

// opened completes the dial attempt a with its result. If the attempt was abandoned in the meantime, opened closes nc.
func (c *peerConn) opened(a *attempt, nc net.Conn, name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.attempt != a {
		if err == nil {
			nc.Close()
		}
		return
	}
	c.attempt = nil
	c.err = err
	c.name = name
	if err != nil {
		c.failed = time.Now()
	} else {
		cfg := client.ConnConfig{Rules: Responses, MaxInFlight: maxInFlight, SmallFirst: true}
		c.conn = client.NewConn(nc, cfg)
	}
	a.end(c.conn, err)
}

// forgetFailure lets the next dial start without waiting for redialPause.
func (c *peerConn) forgetFailure() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = nil
}

// retire closes conn, a replaced connection, once it has failed or has no request in flight. A silent connection may
// merely carry a long request, or a large request over a slow link.
func (c *peerConn) retire(conn *client.Conn) {
	for conn.Err() == nil && conn.InFlight() > 0 {
		select {
		case <-conn.Done():
		case <-time.After(retirePoll):
		}
	}
	conn.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retiring = slices.DeleteFunc(c.retiring, func(other *client.Conn) bool { return other == conn })
}

// drop aborts the connections and the dial in flight, with err.
func (c *peerConn) drop(err error) {
	c.mu.Lock()
	conn, a := c.conn, c.attempt
	retiring := slices.Clone(c.retiring)
	c.attempt = nil
	c.mu.Unlock()
	if a != nil {
		a.end(nil, err)
	}
	if conn != nil {
		conn.Abort(err)
	}
	for _, old := range retiring {
		old.Abort(err)
	}
}

// close closes the connection permanently and waits until it has shut down.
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
