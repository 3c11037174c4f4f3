package proxy

import (
	"context"
	"slices"
	"time"
)

// SetServers gives the proxy other servers, in order of preference. A server with a name that one had before is the
// same one. No request is dropped: a server that is in use and not among the new ones is used until one of them can
// answer, and is then given the time to answer what it was asked.
func (p *Proxy) SetServers(servers []Server) error {
	if err := checkServers(servers); err != nil {
		return err
	}
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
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
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
	return nil
}

// Trouble receives after a server was lost or could not be reached: it may have another address now.
func (p *Proxy) Trouble() <-chan struct{} { return p.trouble }

func (p *Proxy) signalTrouble() {
	select {
	case p.trouble <- struct{}{}:
	default:
	}
}

// newUpstream begins to connect to a server. The caller holds mu.
func (p *Proxy) newUpstream(s Server) *upstream {
	u := &upstream{p: p, server: s, nudged: make(chan struct{}, 1), since: time.Now(),
		log: p.cfg.Logger.With("server", s.Name)}
	u.ctx, u.cancel = context.WithCancel(p.ctx)
	p.untried++
	p.wg.Go(u.run)
	return u
}

// order notes the order of the servers. The caller holds mu.
func (p *Proxy) reindex() {
	for i, u := range p.upstreams {
		u.index = i
	}
	p.maxRetries.Store(int32(len(p.upstreams)))
}

// giveUp gives the servers up that are no longer wanted, but not the one in use. The caller holds mu.
func (p *Proxy) pruneRemoved() {
	cur := p.current.Load()
	kept := slices.DeleteFunc(p.upstreams, func(u *upstream) bool {
		if !u.removed || cur != nil && cur.u == u {
			return false
		}
		u.log.Info("server is no longer one to ask")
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
