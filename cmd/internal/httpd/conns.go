package httpd

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/tls/tlsconf"
)

// maxConns is the maximum number of open connections per Server. At the limit, a new connection evicts an existing one
// that is idle or still sending its request. Package fair chooses which connection to evict.
const maxConns = 64

// maxBusy is the maximum number of requests handled concurrently. See IsMonitoringPath for the exceptions.
const maxBusy = 48

// A connTracker tracks a Server's open connections and in-flight requests, to enforce maxConns and maxBusy.
type connTracker struct {
	mu    sync.Mutex
	conns map[net.Conn]*trackedConn
	idle  fair.Conns[*trackedConn] // connections with no request in flight, which may be evicted
	busy  fair.Quota               // the requests in flight, by the name in the client's certificate
}

// A trackedConn is an open connection in a connTracker.
type trackedConn struct{ nc net.Conn }

type connKey struct{}

// add starts tracking nc. If the connection limit has been reached, it first closes an idle connection.
func (p *connTracker) add(nc net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.conns) >= maxConns {
		if other, ok := p.idle.Take(); ok {
			delete(p.conns, other.nc)
			fair.CloseAbruptly(other.nc)
		}
	}
	if p.conns == nil {
		p.conns = make(map[net.Conn]*trackedConn)
	}
	c := &trackedConn{nc}
	p.conns[nc] = c
	p.idle.Add(c, nc.RemoteAddr())
}

// closeAll closes all tracked connections immediately.
func (p *connTracker) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for nc := range p.conns {
		fair.CloseAbruptly(nc)
	}
}

// onConnState is the http.Server.ConnState hook. It stops tracking connections that were closed or hijacked.
func (p *connTracker) onConnState(nc net.Conn, state http.ConnState) {
	if state == http.StateClosed || state == http.StateHijacked {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.idle.Remove(p.conns[nc])
		delete(p.conns, nc)
	}
}

func (p *connTracker) context(ctx context.Context, nc net.Conn) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	return context.WithValue(ctx, connKey{}, p.conns[nc])
}

// Conn returns the connection that a request arrived on, given the request's context. It returns nil if the connection
// is unknown.
func Conn(ctx context.Context) net.Conn {
	if c, _ := ctx.Value(connKey{}).(*trackedConn); c != nil {
		return c.nc
	}
	return nil
}

// begin marks r as in flight until the returned end function is called. It returns false if too many requests are in
// flight, and no other name has more of them. A monitoring request is served even then, but may be evicted.
func (p *connTracker) begin(r *http.Request) (end func(), ok bool) {
	c, _ := r.Context().Value(connKey{}).(*trackedConn)
	h := &fair.Holder{Evict: func() {}}
	if c != nil {
		h.Evict = func() { fair.CloseAbruptly(c.nc) }
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		id, _ := tlsconf.IdentityOf(r.TLS.PeerCertificates[0])
		h.Name, h.Privileged = id.Name, id.Role == tlsconf.Admin || id.Role == tlsconf.Node
	} else if c != nil && c.nc.LocalAddr().Network() == "unix" {
		h.Name, h.Privileged = "(local)", true
	}
	if !p.busy.Claim(h, 1, maxBusy) {
		return func() {}, IsMonitoringPath(r.URL.Path)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle.Remove(c)
	return func() {
		p.busy.Give(h, 1)
		p.mu.Lock()
		defer p.mu.Unlock()
		if c != nil && p.conns[c.nc] == c {
			p.idle.Add(c, c.nc.RemoteAddr())
		}
	}, true
}

// IsMonitoringPath reports whether path is a health check, metrics or profile endpoint. These are exempt from the
// request limit, which the hanging requests of a deadlocked process soon reach.
func IsMonitoringPath(path string) bool {
	return path == "/healthz" || path == "/readyz" || path == "/metrics" || IsProfilePath(path)
}

// IsProfilePath reports whether path is the endpoint of a Go profile.
func IsProfilePath(path string) bool { return strings.HasPrefix(path, "/v1/profile/") }

// A listener is a net.Listener that adds each accepted connection to a connTracker.
type listener struct {
	net.Listener
	conns *connTracker
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.conns.add(c)
	if secure, ok := c.(*tls.Conn); ok {
		go acknowledgeHandshake(secure)
	}
	return c, nil
}

// acknowledgeHandshake calls [rawconn.AckNow] after the handshake of c, for which package http has no hook. That
// package sets the deadline of the same handshake, reports its error, and then closes c.
func acknowledgeHandshake(c *tls.Conn) {
	if c.Handshake() == nil {
		rawconn.AckNow(c)
	}
}
