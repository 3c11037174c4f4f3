package proxy

import (
	"context"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/routing/clusterid"
)

// SetServers replaces the list of servers, which is in order of preference. A server whose name is already in the list
// keeps its connection and state.
//
// No request is dropped. If the active server is removed, it stays active until one of the new servers is ready. Its
// requests in flight are then allowed to finish.
func (p *Proxy) SetServers(servers []Server) error {
	if err := checkServers(servers); err != nil {
		return err
	}
	p.mu.Lock()
	moved := p.replaceServers(servers)
	if twin := p.twin.Load(); twin != nil {
		twin.mu.Lock()
		moved = append(moved, twin.replaceServers(servers)...)
		twin.mu.Unlock()
	}
	p.mu.Unlock()
	p.resend(moved) // Each call knows its own proxy.
	return nil
}

// replaceServers replaces the list of servers, and returns the result of selectServer. The caller must hold p.mu.
func (p *Proxy) replaceServers(servers []Server) (moved []*call) {
	if p.closed {
		return nil
	}
	before := slices.Clone(p.upstreams)
	p.upstreams = nil
	for _, s := range servers {
		i := slices.IndexFunc(before, func(u *upstream) bool { return u.server.Name == s.Name })
		if i < 0 {
			p.upstreams = append(p.upstreams, p.newUpstream(s))
			continue
		}
		before[i].removed = false
		p.upstreams = append(p.upstreams, before[i])
		before = slices.Delete(before, i, i+1)
	}
	for _, u := range before {
		u.removed = true
	}
	p.upstreams = append(p.upstreams, before...)
	p.reindex()
	return p.selectServer()
}

// Trouble returns a channel that receives a value after a server connection is lost or cannot be established. Use it as
// a signal to resolve the servers' addresses again.
func (p *Proxy) Trouble() <-chan struct{} { return p.trouble }

func (p *Proxy) signalTrouble() {
	select {
	case p.trouble <- struct{}{}:
	default:
	}
}

// newUpstream creates the state for the server s and starts connecting to it. The caller must hold p.mu.
func (p *Proxy) newUpstream(s Server) *upstream {
	u := &upstream{p: p, server: s, nudged: make(chan struct{}, 1), since: time.Now(),
		cluster: clusterid.Info{Unknown: true}, log: p.cfg.Logger.With("server", s.Name)}
	u.ctx, u.cancel = context.WithCancel(p.ctx)
	p.untried++
	p.wg.Go(u.run)
	return u
}

// reindex updates each server's stored list position, and the maximum number of retries per request, after the server
// list p.upstreams has changed. The caller must hold p.mu.
func (p *Proxy) reindex() {
	for i, u := range p.upstreams {
		u.index = i
	}
	p.maxRetries.Store(int32(len(p.upstreams)))
}

// pruneRemoved disconnects from the servers that Proxy.SetServers has taken off the list. It keeps such a server for as
// long as the proxy still sends new requests to it. The caller must hold p.mu.
func (p *Proxy) pruneRemoved() {
	cur := p.current.Load()
	kept := slices.DeleteFunc(p.upstreams, func(u *upstream) bool {
		if !u.removed || cur != nil && cur.u == u {
			return false
		}
		u.log.Info("server removed from the server list")
		u.link = nil
		p.markTried(u)
		u.cancel()
		return true
	})
	if len(kept) < len(p.upstreams) {
		p.upstreams = kept
		p.reindex()
	}
}
