package httpd

import (
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/distcache/distcache/internal/base/fair"
)

// maxConns is the most open connections of a Server. For one more, another on which no request is being answered is
// closed: a connection that is idle, or on which a request arrives slowly. Package fair chooses it.
const maxConns = 64

// maxBusy is the most requests that are answered at a time. Health checks and metrics do not count against it.
const maxBusy = 48

// places are the open connections of a Server.
type connTracker struct {
	mu    sync.Mutex
	conns map[net.Conn]*trackedConn
	idle  fair.Conns[*trackedConn] // those on which no request is being answered
	busy  int
}

// A place is an open connection.
type trackedConn struct{ nc net.Conn }

type connKey struct{}

// enter adds a connection. If there are too many, it closes another.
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

// cut closes all connections at once.
func (p *connTracker) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for nc := range p.conns {
		fair.CloseAbruptly(nc)
	}
}

// changed is the HTTP server's ConnState hook.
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

// Conn is the connection on which a request came, from the request's context; nil if it is not known.
func Conn(ctx context.Context) net.Conn {
	if c, _ := ctx.Value(connKey{}).(*trackedConn); c != nil {
		return c.nc
	}
	return nil
}

// begin records that a request is being answered, until end is called. The result is false if there are too many.
func (p *connTracker) begin(r *http.Request) (end func(), ok bool) {
	c, _ := r.Context().Value(connKey{}).(*trackedConn)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy >= maxBusy && !isMonitoringPath(r.URL.Path) {
		return nil, false
	}
	p.busy++
	p.idle.Remove(c)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.busy--
		if c != nil && p.conns[c.nc] == c {
			p.idle.Add(c, c.nc.RemoteAddr())
		}
	}, true
}

// vital tells whether a request is answered in any case: it is one that monitors this program.
func isMonitoringPath(path string) bool {
	return path == "/healthz" || path == "/readyz" || path == "/metrics"
}

// A listener enters its connections into places.
type listener struct {
	net.Listener
	conns *connTracker
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.conns.add(c)
	}
	return c, err
}
