package tlsconf

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"net"
	"runtime"
	"slices"
	"sync"
)

// A peerConn is a connection whose peer was verified against the CA. It is verified again when the CA changes.
type peerConn struct {
	raw   net.Conn // raw is the connection beneath TLS. Closing it never waits for the peer.
	chain []*x509.Certificate
	use   x509.ExtKeyUsage
}

// peerConns is a set of connections that is safe for concurrent use. crypto/tls does not report that a connection was
// closed, so an entry stays until the garbage collector frees the TLS connection.
type peerConns struct {
	mu  sync.Mutex
	set map[*peerConn]struct{}
}

func (p *peerConns) add(c *peerConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.set == nil {
		p.set = make(map[*peerConn]struct{})
	}
	p.set[c] = struct{}{}
}

func (p *peerConns) remove(c *peerConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.set, c)
}

func (p *peerConns) list() []*peerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.set))
}

// track registers the connection c, so that its peer's certificate is checked again when the CA changes. The
// registration ends when the object that owner points to is garbage collected. So that object must live exactly as long
// as the TLS connection. The last argument holds the CA that was used in the handshake, or is nil if that is unknown.
func track[T any](s *Source, owner *T, c *peerConn, verified *credentials) {
	s.conns.add(c)
	runtime.AddCleanup(owner, s.conns.remove, c)
	// A reload of the CA checks only registered connections. If a reload happened between the handshake and the
	// registration, it missed c, so check c's peer now.
	if m := s.current.Load(); m != verified {
		s.closeIfUntrusted(m, c)
	}
}

// Track arranges for c to be closed if a reloaded CA no longer trusts its server. Call Track after the handshake of a
// connection configured by [Source.Client]. [Source.Server] tracks its connections automatically.
func (s *Source) Track(c *tls.Conn) {
	track(s, c, &peerConn{c.NetConn(), c.ConnectionState().PeerCertificates, x509.ExtKeyUsageServerAuth}, nil)
}

// closeUntrusted closes every tracked connection whose peer is not trusted by the CA in m.
func (s *Source) closeUntrusted(m *credentials) {
	closed := 0
	for _, c := range s.conns.list() {
		if s.closeIfUntrusted(m, c) {
			closed++
		}
	}
	if closed > 0 {
		s.log.Warn("closed connections whose certificates the new CA does not trust", "connections", closed)
	}
}

// closeIfUntrusted closes c unless the CA in m trusts its peer. It reports whether it closed an open connection.
func (s *Source) closeIfUntrusted(m *credentials, c *peerConn) bool {
	if _, err := verify(m.pool, c.chain, c.use, s.now()); err == nil {
		return false
	}
	s.conns.remove(c)
	return c.raw.Close() == nil
}
