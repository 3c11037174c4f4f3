// Package memnet is an in-memory network of TCP and Unix sockets for tests.
//
// Every call that waits is durably blocked in the sense of testing/synctest, so servers and clients that use a Network
// can run in a bubble, on its fake clock. Connections behave like loopback TCP: they have a bounded buffer, deadlines
// and half-close, and they fail with the same errors. A Network has its own ports, so tests may use fixed addresses.
//
// An address is HOST:PORT, where HOST is an IP address, "localhost", or empty. To Dial, an address that contains a
// slash is the path of a Unix socket.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// backlog is the number of connections that a listener queues before Dial blocks.
	backlog = 4096

	// Dial, and Listen on port 0, pick ports from firstEphemeralPort to 65535.
	firstEphemeralPort = 32768
)

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// A Network connects dialers to listeners. The zero value is ready to use, and is safe for concurrent use. It
// implements raftstore.Network.
type Network struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener
	sockets   map[string]*listener // the Unix sockets, by path
	picked    int                  // the number of ephemeral ports picked so far
}

// Listen listens on address. Port 0 picks an unused port. Listen fails with EADDRINUSE if the address is taken.
func (n *Network) Listen(address string) (net.Listener, error) {
	addr, err := parse(address)
	if err != nil {
		return nil, opError("listen", nil, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr.Port() == 0 {
		addr = n.ephemeral(addr.Addr())
	}
	if n.find(addr) != nil {
		return nil, opError("listen", net.TCPAddrFromAddrPort(addr), syscall.EADDRINUSE)
	}
	l := n.newListener(net.TCPAddrFromAddrPort(addr))
	l.release = func() { delete(n.listeners, addr) }
	if n.listeners == nil {
		n.listeners = make(map[netip.AddrPort]*listener)
	}
	n.listeners[addr] = l
	return l, nil
}

// Dial connects to address. Like TCP, it does not wait for the listener to call Accept. It fails with ECONNREFUSED if
// nothing listens on the address.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l, local, remote, err := n.route(address)
	if err != nil {
		return nil, opError("dial", remote, err)
	}
	if l != nil && len(l.queue) >= backlog {
		defer context.AfterFunc(ctx, func() { wake(&l.changed) })()
		for !l.closed && len(l.queue) >= backlog && ctx.Err() == nil {
			l.changed.Wait()
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, opError("dial", remote, err)
	}
	if l == nil || l.closed {
		return nil, opError("dial", remote, os.NewSyscallError("connect", syscall.ECONNREFUSED))
	}
	client, server := newConns(local, remote)
	l.queue = append(l.queue, server)
	l.changed.Broadcast()
	return client, nil
}

// DialContext is Dial with the signature of [net.Dialer.DialContext]. It ignores the name of the network.
func (n *Network) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return n.Dial(ctx, address)
}

// route returns the listener that receives connections to address, or nil, and the addresses of both ends of such a
// connection. The caller holds n.mu.
func (n *Network) route(address string) (l *listener, local, remote net.Addr, err error) {
	if strings.Contains(address, "/") {
		l, err = n.findUnix(address)
		return l, &net.UnixAddr{Net: "unix", Name: "@"}, &net.UnixAddr{Net: "unix", Name: address}, err
	}
	addr, err := parse(address)
	if err != nil {
		return nil, nil, nil, err
	}
	return n.find(addr), net.TCPAddrFromAddrPort(n.ephemeral(loopback)), net.TCPAddrFromAddrPort(addr), nil
}

// find returns the listener that receives connections to addr, or nil. The caller holds n.mu.
func (n *Network) find(addr netip.AddrPort) *listener {
	for _, ip := range []netip.Addr{addr.Addr(), netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		if l := n.listeners[netip.AddrPortFrom(ip, addr.Port())]; l != nil {
			return l
		}
	}
	return nil
}

// ephemeral returns an address on ip that has no listener. The caller holds n.mu.
func (n *Network) ephemeral(ip netip.Addr) netip.AddrPort {
	for {
		addr := netip.AddrPortFrom(ip, uint16(firstEphemeralPort+n.picked%(1<<16-firstEphemeralPort)))
		n.picked++
		if n.find(addr) == nil {
			return addr
		}
	}
}

// parse parses HOST:PORT without asking a resolver.
func parse(address string) (netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: service}
	}
	var ip netip.Addr
	switch host {
	case "":
		ip = netip.IPv4Unspecified()
	case "localhost":
		ip = loopback
	default:
		if ip, err = netip.ParseAddr(host); err != nil {
			return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
	}
	return netip.AddrPortFrom(ip, uint16(port)), nil
}

func opError(op string, addr net.Addr, err error) error {
	network := "tcp"
	if addr != nil {
		network = addr.Network()
	}
	return &net.OpError{Op: op, Net: network, Addr: addr, Err: err}
}

// wake wakes every goroutine that waits on c. It takes the lock so that a goroutine about to wait is not missed.
func wake(c *sync.Cond) {
	c.L.Lock()
	defer c.L.Unlock()
	c.Broadcast()
}

// A listener queues the server ends of new connections. Its fields are guarded by network.mu.
type listener struct {
	network  *Network
	addr     net.Addr
	release  func() // frees the address
	changed  sync.Cond
	queue    []*conn
	closed   bool
	deadline time.Time
}

func (n *Network) newListener(addr net.Addr) *listener {
	l := &listener{network: n, addr: addr}
	l.changed.L = &n.mu
	return l
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for !l.closed && len(l.queue) == 0 && !expired(l.deadline) {
		wait(&l.changed, l.deadline)
	}
	if l.closed {
		return nil, opError("accept", l.Addr(), net.ErrClosed)
	}
	if expired(l.deadline) {
		return nil, opError("accept", l.Addr(), os.ErrDeadlineExceeded)
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	l.changed.Broadcast()
	return c, nil
}

// SetDeadline limits Accept, like [net.TCPListener.SetDeadline].
func (l *listener) SetDeadline(t time.Time) error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.deadline = t
	l.changed.Broadcast()
	return nil
}

// Close frees the address and closes the connections that were not accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.closed {
		return opError("close", l.Addr(), net.ErrClosed)
	}
	l.closed = true
	l.release()
	for _, c := range l.queue {
		c.Close()
	}
	l.queue = nil
	l.changed.Broadcast()
	return nil
}
