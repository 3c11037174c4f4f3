package testcluster

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A Network is one node's access to the test's network, which can be partitioned. It implements raftstore.Network.
type Network struct {
	fabric *fabric
	name   string
}

// A fabric tracks the state of a test cluster's network: which node listens on which address, which nodes are isolated,
// and every open connection.
type fabric struct {
	network testutil.Network

	mu    sync.Mutex
	owner map[string]string // maps a listen address to the node's name
	cut   map[string]bool   // names of the isolated nodes
	conns map[*conn]struct{}
	holds map[string]*Hold // holds maps a node's name to the Hold that pauses the traffic to that node.
}

func newFabric(network testutil.Network) *fabric {
	return &fabric{network: network, owner: map[string]string{}, cut: map[string]bool{},
		conns: map[*conn]struct{}{}, holds: map[string]*Hold{}}
}

var errCut = errors.New("network partition")

// Listen listens on address and records that the address belongs to this node.
func (n Network) Listen(address string) (net.Listener, error) {
	l, err := n.fabric.network.Listen(address)
	if err != nil {
		return nil, err
	}
	n.fabric.mu.Lock()
	n.fabric.owner[address] = n.name
	n.fabric.mu.Unlock()
	return l, nil
}

// Dial connects to address. It fails if the dialing node or the target node is isolated.
func (n Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	f := n.fabric
	f.mu.Lock()
	to := f.owner[address]
	cut := f.partitioned(n.name, to)
	f.mu.Unlock()
	if cut {
		return nil, errCut
	}
	nc, err := f.network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: nc, fabric: f, from: n.name, to: to, closed: make(chan struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.partitioned(n.name, to) { // a node was isolated during the dial
		nc.Close()
		return nil, errCut
	}
	c.hold = f.holds[to]
	f.conns[c] = struct{}{}
	return c, nil
}

// partitioned reports whether the two named nodes cannot reach each other. The caller holds f.mu.
func (f *fabric) partitioned(from, to string) bool { return from != to && (f.cut[from] || f.cut[to]) }

// isolate partitions the named node from the others and closes its connections. If cut is false, it ends the partition
// instead.
func (f *fabric) isolate(name string, cut bool) {
	f.mu.Lock()
	f.cut[name] = cut
	var broken []*conn
	for c := range f.conns {
		if cut && c.from != c.to && (c.from == name || c.to == name) {
			broken = append(broken, c)
		}
	}
	f.mu.Unlock()
	for _, c := range broken {
		c.Close()
	}
}

type conn struct {
	net.Conn
	fabric   *fabric
	from, to string

	hold *Hold // nil if no Hold applies to this connection
	// sent counts the bytes written while a Hold limits this connection. It needs no lock, because only one Write runs
	// at a time.
	sent   int
	closed chan struct{}
	once   sync.Once
}

func (c *conn) Write(p []byte) (int, error) {
	if c.hold == nil {
		return c.Conn.Write(p)
	}
	return c.hold.write(c, p)
}

func (c *conn) Close() error {
	c.once.Do(func() { close(c.closed) })
	c.fabric.mu.Lock()
	delete(c.fabric.conns, c)
	c.fabric.mu.Unlock()
	return c.Conn.Close()
}
