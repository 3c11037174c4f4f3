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

// A Layer is the raft.StreamLayer of one Raft instance, on top of the shared peer port. Closing the Layer closes its
// connections but leaves the port open.
type Layer struct {
	mux      *Mux
	self     Peer
	accepted chan net.Conn
	claims   chan Claim
	done     chan struct{}
	once     sync.Once

	owner atomic.Pointer[owner] // owner is nil until Start is called.

	released chan struct{}   // released is closed by Release. It is nil unless the Layer was created by HeldLayer.
	accepts  func(Peer) bool // accepts filters incoming connections. Release sets it.

	dialed dialedConns

	mu    sync.Mutex
	conns []*accepted
	seen  map[serverid.ID]sighting
}

var _ raft.StreamLayer = (*Layer)(nil)

// Layer returns a new Layer for the Raft instance with the ID and advertised address in self. The new Layer replaces
// any previous Layer, and its incoming connections wait for Accept.
func (m *Mux) Layer(self Peer) *Layer { return m.newLayer(self, nil) }

// HeldLayer is like Layer, but the new Layer neither dials nor accepts connections until Release is called.
func (m *Mux) HeldLayer(self Peer) *Layer { return m.newLayer(self, make(chan struct{})) }

func (m *Mux) newLayer(self Peer, released chan struct{}) *Layer {
	l := &Layer{mux: m, self: self, accepted: make(chan net.Conn), done: make(chan struct{}), released: released,
		claims: make(chan Claim, maxClaims)}
	m.mu.Lock()
	m.layer = l
	m.mu.Unlock()
	return l
}

// Release enables connections on a Layer that HeldLayer created, and must be called at most once. From then on, the
// callback accepts decides whether to allow each incoming connection, given the sender's ID and announced address. The
// callback may block, and may be called concurrently.
func (l *Layer) Release(accepts func(Peer) bool) {
	l.accepts = accepts
	close(l.released)
}

// awaitRelease blocks until Release has been called, if the Layer was created by HeldLayer. It returns false if ctx is
// done or the Layer is closed first.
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

// admits reports whether an incoming connection from the given peer may be passed to Raft.
func (l *Layer) admits(ctx context.Context, from Peer) bool {
	return l.awaitRelease(ctx) && (l.accepts == nil || l.accepts(from))
}

// An owner holds the callbacks through which a Layer queries its Raft node.
type owner struct {
	isMember          func(serverid.ID) bool
	checkSnapshotSize func(size int64) error
}

// Start installs the Layer's callbacks, and must be called before Accept. isMember reports whether a server is in this
// node's newest Raft configuration. checkSnapshotSize returns an error if a snapshot of size bytes must be refused.
// Both may be called concurrently.
func (l *Layer) Start(isMember func(serverid.ID) bool, checkSnapshotSize func(size int64) error) {
	l.owner.Store(&owner{isMember, checkSnapshotSize})
}

func (l *Layer) isMember(id serverid.ID) bool {
	o := l.owner.Load()
	return o != nil && o.isMember(id)
}

func (l *Layer) checkSnapshotSize(size int64) error {
	if o := l.owner.Load(); o != nil {
		return o.checkSnapshotSize(size)
	}
	return errors.New("cannot receive a snapshot: Raft has not started yet")
}

// hand passes the incoming connection c to a caller of Accept, which receives it as asRaft. It returns false if the
// Layer or the peer port is closed first.
func (l *Layer) hand(c *accepted, asRaft net.Conn) bool {
	l.mu.Lock()
	l.conns = append(slices.DeleteFunc(l.conns, func(c *accepted) bool { return !l.mux.conns.has(c) }), c)
	l.mu.Unlock()
	select {
	case l.accepted <- asRaft:
	case <-l.done:
		return false
	case <-l.mux.ended: // Stop waiting if the peer port closes, because no Raft instance may ever call Accept.
		return false
	}
	select {
	case <-l.done: // Close the connection if the Layer was closed concurrently, because Layer.Close may have missed it.
		c.Close()
	default:
	}
	return true
}

// Accept returns the next incoming Raft connection.
func (l *Layer) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close closes the Layer's connections and unblocks Accept.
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

// Addr returns the address that this node advertises to other nodes.
func (l *Layer) Addr() net.Addr { return address(l.self.Address) }

var errHeld = errors.New("this node is still checking that its data directory is not a copy of another node's")

// dialTimeout is the maximum duration of Layer.Dial. It is short because TCP doubles its pause after each lost packet.
// After an outage, a fresh dial therefore connects sooner than a dial that keeps waiting.
const dialTimeout = 2 * time.Second

// Dial opens a Raft connection to another node. It tries the address that the node announced recently, if any, and then
// the address in the Raft configuration.
//
// Dial fails once the Layer is closed. This silences Raft's heartbeat goroutines, which keep running until Raft's main
// goroutine exits, and that goroutine may be blocked on the disk.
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
	c, err := l.dialPeer(ctx, peer)
	if err != nil {
		return nil, err
	}
	return l.dialed.add(c, peer.ID, l.isMember), nil
}

// dialPeer connects to the address that peer has announced, or else to peer.Address.
func (l *Layer) dialPeer(ctx context.Context, peer Peer) (net.Conn, error) {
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

// An announced is a connection to an address that another node has reported as its current address. If the connection
// closes without any response, a different node is probably listening there, so the address is marked as unusable.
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

// announcedTTL is how long this node keeps dialing an address that another node has announced as its new address. It
// can be short, because a node repeats the announcement until the Raft configuration has the address. After a failed
// dial, the address is ignored for the same duration.
const announcedTTL = 5 * time.Second

// maxSeen is the maximum number of nodes whose announced addresses are remembered. A cluster has far fewer members.
const maxSeen = 256

type sighting struct {
	address string
	when    time.Time // when is the last time at which the node announced its address.
	missed  time.Time // missed is when a connection to the announced address last failed.
}

// Seen records the address that a node announces, which may not be in the Raft configuration yet.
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

// Unseen records that a node could not be reached at its announced address.
func (l *Layer) Unseen(p Peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.seen[p.ID]; s.address == p.Address {
		s.missed = time.Now()
		l.seen[p.ID] = s
	}
}

// LastSeen returns the address that the server id announced within announcedTTL. ok is false if there is none, or if a
// connection to it has failed recently.
func (l *Layer) LastSeen(id serverid.ID) (address string, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.seen[id]
	isOtherAddress := s.address != "" && s.address != l.self.Address
	isRecent := time.Since(s.when) < announcedTTL
	hasFailedRecently := time.Since(s.missed) < announcedTTL
	return s.address, isOtherAddress && isRecent && !hasFailedRecently
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
