// Package peernet implements the peer port, on which the nodes of a cluster connect to each other.
//
// A [Mux] owns the port and routes each connection by its first byte. Raft connections go to the [Layer] of the running
// Raft instance, and all other peer requests go to [Options.Serve]. [Transport] wraps hashicorp/raft's network
// transport to work around known problems in that library.
package peernet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/wire"
)

// handshakeTimeout is the time limit for a new connection's TLS handshake and header. After the header, the sender has
// the same time again to send its first byte.
const handshakeTimeout = 5 * time.Second

// A Network opens the connections between nodes.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Options configures a peer port.
type Options struct {
	Network  Network
	Security Security // Security authenticates peers. If it is nil, every connection is trusted.
	Logger   *slog.Logger
	// Serve handles a connection that carries non-Raft peer requests, and must close it. Each call runs in its own
	// goroutine. from is the sender, and to is the intended receiver, which may be empty.
	Serve func(nc net.Conn, from, to serverid.ID)
}

// A Mux listens on the peer port and routes each connection to Raft or to Options.Serve. Close stops it and closes
// every connection that it accepted.
type Mux struct {
	Options
	l     net.Listener
	log   *ratelog.Logger
	conns *conns
	slots *largeRPCSlots
	wg    sync.WaitGroup
	ended chan struct{} // ended is closed by Close.
	end   sync.Once

	mu    sync.Mutex
	layer *Layer
}

// Listen opens the peer port.
func Listen(address string, opts Options) (*Mux, error) {
	l, err := opts.Network.Listen(address)
	if err != nil {
		return nil, err
	}
	if opts.Security == nil {
		opts.Security = plain{}
	}
	m := &Mux{Options: opts, l: l, log: ratelog.New(opts.Logger), conns: newConns(), slots: newLargeRPCSlots(),
		ended: make(chan struct{})}
	m.wg.Add(1)
	go m.accept()
	return m, nil
}

// Addr returns the address on which the peer port listens.
func (m *Mux) Addr() net.Addr { return m.l.Addr() }

// Close closes the port and its connections, and waits until all calls of Serve have returned. It is safe to call more
// than once.
func (m *Mux) Close() error {
	m.end.Do(func() { close(m.ended) })
	m.conns.close()
	err := m.l.Close()
	m.wg.Wait()
	m.log.Close("peer port: connections rejected")
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

func (m *Mux) accept() {
	defer m.wg.Done()
	for {
		nc, err := m.l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			m.log.Warn("peer port: accept failed", "error", err)
			if m.conns.isClosed() {
				return
			}
			time.Sleep(50 * time.Millisecond) // probably out of file descriptors, so wait for some to be closed
			continue
		}
		nc = rawconn.Wrap(nc)
		c := &accepted{Conn: nc, raw: nc}
		if !m.conns.enter(c) {
			nc.Close()
			continue
		}
		m.wg.Go(func() {
			if !m.handshake(c) {
				c.Close()
			}
		})
	}
}

// handshake authenticates a new connection, reads its header, and routes it to Raft or to Serve. It returns false if
// the caller must close the connection.
func (m *Mux) handshake(c *accepted) bool {
	deadline := time.Now().Add(handshakeTimeout)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if c.SetDeadline(deadline) != nil {
		return false
	}
	secured, name, err := m.Security.Server(ctx, c.raw)
	if err != nil {
		m.logFailedHandshake(c, err)
		return false
	}
	c.Conn = secured
	var kind [1]byte
	if _, err := io.ReadFull(c, kind[:]); err != nil {
		return false
	}
	if kind[0] != kindPeer && kind[0] != kindRaft {
		m.rejectForeign(c, kind[0])
		return false
	}
	g, err := readHeader(c, kind[0])
	if err != nil {
		m.logFailedHandshake(c, err)
		return false
	}
	if !speaksFor(name, g.from.ID) {
		m.log.Warn("peer port: connection refused: its certificate belongs to another node",
			"remote", c.RemoteAddr().String(), "from", g.from.ID, "certificate", name)
		return false
	}
	layer := m.current()
	if layer != nil && g.to != "" && g.to != layer.self.ID {
		m.log.Warn("peer port: rejected a connection addressed to another node",
			"remote", c.RemoteAddr().String(), "from", g.from.ID, "to", g.to)
		layer.noteClaim(g)
		return false
	}
	m.conns.identified(c, g.from.ID, layer != nil && layer.isMember(g.from.ID))
	if c.SetDeadline(time.Time{}) != nil || c.SetReadDeadline(time.Now().Add(handshakeTimeout)) != nil {
		return false
	}
	switch {
	case kind[0] == kindPeer:
		m.Serve(c.served(), g.from.ID, g.to)
		return true
	case layer == nil || g.to == "" || !layer.admits(ctx, g.from):
		return false
	}
	layer.Seen(g.from)
	return layer.hand(c, m.scanned(c, layer))
}

// logFailedHandshake logs why the TLS handshake or the header of the connection c failed. It warns only if this node
// has refused the connection. Warnings about a node on the deny list are rate-limited separately, because such a node
// keeps retrying.
func (m *Mux) logFailedHandshake(c *accepted, err error) {
	const msg = "peer port: connection refused"
	remote := c.RemoteAddr().String()
	var shut interface{ Denied() string }
	switch {
	case errors.As(err, &shut):
		m.log.WarnOf(shut.Denied(), msg, "remote", remote, "error", err)
	case closedByPeer(err), errors.Is(err, net.ErrClosed) && m.conns.isClosed():
		// One of the two nodes is shutting down, or the connection was a health check or a port scan.
		m.Logger.Debug("peer port: connection closed in the handshake", "remote", remote)
	case errors.Is(err, net.ErrClosed):
		m.log.Warn(msg, "remote", remote, "error", "too many connections waiting to identify themselves")
	default:
		m.log.Warn(msg, "remote", remote, "error", err)
	}
}

// closedByPeer reports whether err, from a read or a write, means that the other end has closed the connection.
func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
}

// scanned wraps the connection c so that each incoming Raft request is validated, and its size limited, before Raft
// reads it.
func (m *Mux) scanned(c *accepted, layer *Layer) net.Conn {
	return &rpcConn{
		Conn: &firstByteConn{accepted: c},
		scan: newScanner(c.from, layer.checkSnapshotSize),
		slots: func() chan struct{} {
			if layer.isMember(c.from) {
				return m.slots.members
			}
			return m.slots.others
		},
		refuse: func(err error) {
			m.log.Warn("peer port: connection dropped", "remote", c.RemoteAddr().String(), "from", c.from, "error", err)
		},
	}
}

// current returns the Layer of the running Raft instance, or nil if there is none.
func (m *Mux) current() *Layer {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.layer
}

// tlsHandshake is the first byte that a TLS client sends.
const tlsHandshake = 0x16

// rejectForeign handles a connection that does not speak the protocol between nodes, and logs it. The parameter first
// is the connection's first byte, which has already been read. If a cache client has connected by mistake and sends a
// liveness check, rejectForeign tells it that this is the peer port.
func (m *Mux) rejectForeign(c *accepted, first byte) {
	what := "rejected a connection with an unknown protocol"
	var msg wire.Message
	if first == tlsHandshake {
		what = "the other end speaks TLS, and this node has no certificates: give them to all nodes, or to none"
	} else if wire.NewReader(io.MultiReader(bytes.NewReader([]byte{first}), c.Conn), wire.Requests).Read(&msg) == nil {
		what = "rejected a cache client, which must use the client port"
		if msg.Op == wire.OpHave && len(msg.Payload) == 0 &&
			c.SetWriteDeadline(time.Now().Add(handshakeTimeout)) == nil {
			msg.Response, msg.Payload = true, []byte(wire.PeerPort)
			_, _ = c.Write(wire.AppendMessage(nil, &msg)) // ignore the error, since the client may have disconnected
		}
	}
	m.log.Warn("peer port: "+what, "remote", c.RemoteAddr().String())
}

// peerUserTimeout is the TCP user timeout of non-Raft peer connections: a connection is closed when sent data stays
// unacknowledged for this long. Requests time out sooner. The limit ensures that requests made after a network outage
// get a fresh connection.
const peerUserTimeout = 3 * time.Second

// DialPeer opens a connection for non-Raft requests to another node's peer port, identifying this node as from. name is
// the node name that the peer proved with its certificate, or "".
func DialPeer(ctx context.Context, network Network, s Security, from serverid.ID, to Peer) (nc net.Conn, name string,
	err error) {
	header := connHeader{kind: kindPeer, from: Peer{ID: from}, to: to.ID}
	return dial(ctx, network, s, to.Address, header, peerUserTimeout)
}

// dial connects to address, performs the security handshake and sends the header g. The parameter lost is the TCP user
// timeout: how long sent data may stay unacknowledged before the connection is closed. Without it, a snapshot transfer
// to a dead node could stall for long, and keep the state file from reusing its pages.
func dial(ctx context.Context, network Network, s Security, address string, g connHeader, lost time.Duration) (net.Conn,
	string, error) {
	hello, err := g.bytes()
	if err != nil {
		return nil, "", err
	}
	raw, err := network.Dial(ctx, address)
	if err != nil {
		return nil, "", err
	}
	c, name, err := clientHandshake(ctx, raw, s, g, hello, lost)
	if err != nil {
		raw.Close()
		return nil, "", err
	}
	return c, name, nil
}

func clientHandshake(ctx context.Context, raw net.Conn, s Security, g connHeader, hello []byte,
	lost time.Duration) (net.Conn, string, error) {
	if tcp := rawconn.Of(raw); tcp != nil { // set the socket option before TLS hides the TCP connection
		if err := tcp.SetUserTimeout(lost); err != nil {
			return nil, "", err
		}
	}
	if d, ok := ctx.Deadline(); ok {
		if err := raw.SetDeadline(d); err != nil {
			return nil, "", err
		}
	}
	if g.kind == kindRaft {
		raw = newProgressConn(raw)
	}
	if s == nil {
		s = plain{}
	}
	c, name, err := s.Client(ctx, raw, g.to.Name())
	if err != nil {
		return nil, "", err
	}
	if _, err := c.Write(hello); err != nil {
		return nil, "", err
	}
	return c, name, raw.SetDeadline(time.Time{})
}

// A firstByteConn is an accepted connection whose read deadline applies only until the first byte after the header
// arrives. A real node sends that byte promptly, because it connects only when it has something to send. Afterwards it
// may stay idle indefinitely.
type firstByteConn struct {
	*accepted
	spoke bool // spoke is set once a byte has arrived. Only Read uses it, from a single goroutine.
}

func (c *firstByteConn) Read(p []byte) (int, error) {
	n, err := c.accepted.Read(p)
	if n > 0 && !c.spoke {
		c.spoke = true
		_ = c.SetReadDeadline(time.Time{}) // if this fails, the next Read fails too
	}
	return n, err
}

// served wraps c before it is passed to the callback Options.Serve. If c has the optional non-blocking method WriteNow,
// which only connections without TLS have, the wrapper has it too.
func (c *accepted) served() net.Conn {
	type now interface{ WriteNow(b []byte) int }
	if plain, ok := c.Conn.(now); ok {
		return struct {
			*firstByteConn
			now
		}{&firstByteConn{accepted: c}, plain}
	}
	return &firstByteConn{accepted: c}
}
