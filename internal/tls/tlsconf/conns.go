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
	raw   net.Conn // the connection beneath TLS, whose Close never waits for the peer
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

// track registers c for as long as owner is reachable. The owner is the TLS connection, or a value that only the TLS
// connection refers to. verified is the material that c's peer was verified against, or nil if that is unknown.
func track[T any](s *Source, owner *T, c *peerConn, verified *credentials) {
	s.conns.add(c)
	runtime.AddCleanup(owner, s.conns.remove, c)
	// A reload between the verification and add has missed c.
	if m := s.current.Load(); m != verified {
		s.closeIfUntrusted(m, c)
	}
}

// Track arranges for a connection to be closed when a new CA no longer vouches for its server. Call it after the
// handshake of a connection configured by [Source.Client]. [Source.Server] tracks its connections by itself.
func (s *Source) Track(c *tls.Conn) {
	track(s, c, &peerConn{c.NetConn(), c.ConnectionState().PeerCertificates, x509.ExtKeyUsageServerAuth}, nil)
}

// closeUntrusted closes the connections whose peers m's CA does not vouch for.
func (s *Source) closeUntrusted(m *credentials) {
	closed := 0
	for _, c := range s.conns.list() {
		if s.closeIfUntrusted(m, c) {
			closed++
		}
	}
	if closed > 0 {
		s.log.Warn("closed connections whose certificates the new CA does not vouch for", "connections", closed)
	}
}

// closeIfUntrusted closes c unless m's CA vouches for its peer. It reports whether it closed an open connection.
func (s *Source) closeIfUntrusted(m *credentials, c *peerConn) bool {
	if _, err := verify(m.pool, c.chain, c.use, s.now()); err == nil {
		return false
	}
	s.conns.remove(c)
	return c.raw.Close() == nil
}
