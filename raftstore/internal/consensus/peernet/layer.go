package peernet

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A Layer is one Raft instance's share of the peer port. Close closes the connections that were handed to it, and
// leaves the port open.
type Layer struct {
	mux      *Mux
	self     Peer
	accepted chan net.Conn
	done     chan struct{}
	once     sync.Once

	owner atomic.Pointer[owner] // nil until Start

	released chan struct{}   // nil unless the Layer was made by HeldLayer; closed by Release
	accepts  func(Peer) bool // set by Release

	mu    sync.Mutex
	conns []*accepted
	seen  map[serverid.ID]sighting
}

var _ raft.StreamLayer = (*Layer)(nil)

// Layer makes a new Layer for the Raft instance with this ID and advertised address. The new Layer replaces the former.
// Its connections wait for Accept.
func (m *Mux) Layer(self Peer) *Layer { return m.newLayer(self, nil) }

// HeldLayer is like Layer, but the new Layer neither opens nor accepts a connection until Release.
func (m *Mux) HeldLayer(self Peer) *Layer { return m.newLayer(self, make(chan struct{})) }

func (m *Mux) newLayer(self Peer, released chan struct{}) *Layer {
	l := &Layer{mux: m, self: self, accepted: make(chan net.Conn), done: make(chan struct{}), released: released}
	m.mu.Lock()
	m.layer = l
	m.mu.Unlock()
	return l
}

// Release ends the hold of a Layer from HeldLayer, and must be called at most once. From then on, accepts decides about
// each incoming connection by the sender's ID and announced address. It may block, and any goroutine may call it.
func (l *Layer) Release(accepts func(Peer) bool) {
	l.accepts = accepts
	close(l.released)
}

// awaitRelease waits while the Layer is held. It reports false if ctx ends or the Layer is closed first.
func (l *Layer) awaitRelease(ctx context.Context) bool {
	if l.released == nil {
		return true
	}
	select {
	case <-l.released:
		return true
	case <-l.done:
	case <-l.mux.ended:
	case <-ctx.Done():
	}
	return false
}

// admits reports whether Raft may get a connection from a node.
func (l *Layer) admits(ctx context.Context, from Peer) bool {
	return l.awaitRelease(ctx) && (l.accepts == nil || l.accepts(from))
}

// An owner is what a Layer asks the node whose Raft instance it serves.
type owner struct {
	isMember    func(serverid.ID) bool
	maxSnapshot func() int64
}

// Start is called before Accept. isMember tells whether a server is a member of the newest configuration in this node's
// log, maxSnapshot the largest snapshot that is received. Both may be called by any goroutine.
func (l *Layer) Start(isMember func(serverid.ID) bool, maxSnapshot func() int64) {
	l.owner.Store(&owner{isMember, maxSnapshot})
}

func (l *Layer) isMember(id serverid.ID) bool {
	o := l.owner.Load()
	return o != nil && o.isMember(id)
}

func (l *Layer) maxSnapshot() int64 {
	if o := l.owner.Load(); o != nil {
		return o.maxSnapshot()
	}
	return 0
}

// hand gives Raft a connection.
func (l *Layer) hand(c *accepted, asRaft net.Conn) bool {
	l.mu.Lock()
	l.conns = append(slices.DeleteFunc(l.conns, func(c *accepted) bool { return !l.mux.conns.has(c) }), c)
	l.mu.Unlock()
	select {
	case l.accepted <- asRaft:
	case <-l.done:
		return false
	case <-l.mux.ended: // there may never have been a Raft instance
		return false
	}
	select {
	case <-l.done: // Close may have missed this connection
		c.Close()
	default:
	}
	return true
}

// Accept returns the next connection that another node's Raft opened.
func (l *Layer) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close ends Accept and closes the connections.
func (l *Layer) Close() error {
	l.once.Do(func() {
		close(l.done)
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, c := range l.conns {
			c.drop()
		}
	})
	return nil
}

// Addr is the address at which other nodes reach this node.
func (l *Layer) Addr() net.Addr { return address(l.self.Address) }

var errHeld = errors.New("this node is still checking that it is not a copy of another")

// dialTimeout bounds Dial. TCP retransmits a lost packet after one second, then after two, four and so on; a new
// connection, dialed after dialTimeout, gets through sooner.
const dialTimeout = 2 * time.Second

// Dial connects to another node's Raft: at the address that the node announced lately, or else at the
// configuration's. It fails once the Layer is closed. Raft's heartbeat goroutines go on until its main goroutine
// ends, which may be waiting for the disk; without connections they send nothing.
func (l *Layer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	peer := parseTarget(to)
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, dialTimeout))
	defer cancel()
	if !l.awaitRelease(ctx) {
		return nil, errHeld
	}
	g := connHeader{kind: kindRaft, from: l.self, to: peer.ID}
	if other, ok := l.LastSeen(peer.ID); ok && other != peer.Address {
		there := Peer{peer.ID, other}
		if c, _, err := dial(ctx, l.mux.Network, l.mux.Security, other, g, rpcTimeout); err == nil {
			return &announced{Conn: c, l: l, to: there}, nil
		}
		l.Unseen(there)
	}
	c, _, err := dial(ctx, l.mux.Network, l.mux.Security, peer.Address, g, rpcTimeout)
	return c, err
}

// An announced connection is one to an address that a node has announced, and that may be another node's: that one
// closes the connection without an answer.
type announced struct {
	net.Conn
	l        *Layer
	to       Peer
	answered atomic.Bool
}

func (c *announced) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.answered.Load() {
		c.answered.Store(true)
	}
	return n, err
}

func (c *announced) Close() error {
	if !c.answered.Load() {
		c.l.Unseen(c.to)
	}
	return c.Conn.Close()
}

// announcedTTL is for how long an announced address is used. After a failed connection the address is ignored for as long.
// A node announces a new address again and again until the address is in the cluster's configuration.
const announcedTTL = 5 * time.Second

// maxSeen bounds the nodes whose announced addresses are remembered. A cluster has far fewer.
const maxSeen = 256

type sighting struct {
	address string
	when    time.Time // it was announced
	missed  time.Time // the node was not there
}

// Seen notes the address that a node announces, which may not be in the cluster's configuration yet.
func (l *Layer) Seen(p Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.seen == nil || len(l.seen) >= maxSeen {
		l.seen = make(map[serverid.ID]sighting)
	}
	s := l.seen[p.ID]
	if s.address != p.Address {
		s = sighting{address: p.Address}
	}
	s.when = time.Now()
	l.seen[p.ID] = s
}

// Unseen notes that a node can't be reached at its announced address.
func (l *Layer) Unseen(p Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.seen[p.ID]; s.address == p.Address {
		s.missed = time.Now()
		l.seen[p.ID] = s
	}
}

// LastSeen is the address that a node announced within announcedTTL, unless the node was missed there.
func (l *Layer) LastSeen(id serverid.ID) (address string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.seen[id]
	return s.address, s.address != "" && s.address != l.self.Address && time.Since(s.when) < announcedTTL &&
		time.Since(s.missed) >= announcedTTL
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
