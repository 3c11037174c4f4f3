package proxy

import (
	"errors"
	"slices"
	"time"
)

// Waiting for a server
//
// A request that finds no active server fails at once, with three exceptions:
//
//  1. A connected server may belong to the proxy's cluster, and is about to say so (see Proxy.awaitsReport).
//  2. The request is for a record, and a durable node has just closed its connection, so it may be restarting. Web
//     frameworks can turn one failed read into a logout. A TLS session does not wait, because a full handshake is
//     faster. An in-memory server would return without its data, and a hung server has had its time already.
//  3. The active server is barred from records (see records.go), and the proxy has not tried every server yet. The
//     first attempt includes the first health check, before which a server cannot become active.
//
// The wait ends at the request's deadline, or when the proxy starts to fail fast, as the wait for an election does. At
// most Config.MaxInFlight requests wait.

// noteLoss records that the connection to u has ended for the given reason. The caller must hold p.mu.
func (p *Proxy) noteLoss(u *upstream, why error) {
	isDurable := u.cluster.ID != 0
	isHung := errors.Is(why, errSilent) || errors.Is(why, errBadPath)
	if isDurable && !isHung && p.isAtHome(u) {
		p.nodeStoppedAt = time.Now()
	}
}

// awaitsRestart reports whether requests for records wait for a node (exception 2). The caller must hold p.mu.
func (p *Proxy) awaitsRestart() bool {
	now := time.Now()
	if p.closed || p.blocked.Load() || p.shouldFailFast(now) {
		return false
	}
	return now.Sub(p.nodeStoppedAt) < p.timing.failFastAfter
}

// needsPromptReconnect reports whether requests may be waiting for a restart, so that the backoff must not grow.
func (p *Proxy) needsPromptReconnect() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	servesRecords := func(u *upstream) bool { return u.state == Ready && !u.barred.Load() }
	return p.awaitsRestart() && !slices.ContainsFunc(p.upstreams, servesRecords)
}

// awaitsFirstCheck reports whether a server that may get records has just connected, and has never been healthy. The
// caller must hold p.mu.
func (p *Proxy) awaitsFirstCheck(now time.Time) bool {
	return slices.ContainsFunc(p.upstreams, func(u *upstream) bool {
		isNew := u.link != nil && u.healthyAt.IsZero() && now.Sub(u.clusterSince) < p.timing.probeTimeout
		return isNew && !u.barred.Load()
	})
}

// waitRule returns a function that reports whether a request may wait at present. The caller must hold p.mu.
func (p *Proxy) waitRule() func(*call) bool {
	now, awaitsReport, awaitsRestart := time.Now(), p.awaitsReport(), p.awaitsRestart()
	awaitsFirstNode := p.current.Load() != nil && (p.untried > 0 || p.awaitsFirstCheck(now))
	return func(c *call) bool {
		return now.Before(c.deadline) && (awaitsReport || (awaitsRestart || awaitsFirstNode) && c.isForRecord())
	}
}

// activeOrWait returns the connection to the active server, or nil if there is none that may get c. If c may then wait,
// activeOrWait takes over c, and sets isWaiting.
func (p *Proxy) activeOrWait(c *call) (l *link, isWaiting bool) {
	if l = p.current.Load(); l.takes(c) {
		return l, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l = p.current.Load(); l.takes(c) {
		return l, false
	}
	mayWait := p.waitRule()
	if !mayWait(c) || len(p.waiting) >= p.cfg.MaxInFlight {
		return nil, false
	}
	p.waiting = append(p.waiting, c)
	if len(p.waiting) == 1 {
		p.wg.Go(p.serveWaiting)
	}
	return nil, true
}

// serveWaiting sends or fails each waiting request when its wait ends. It returns when no request is left.
func (p *Proxy) serveWaiting() {
	poll := time.NewTicker(p.timing.poll)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
		case <-p.ctx.Done():
		}
		due, left := p.takeDue()
		for _, c := range due {
			p.send(c)
		}
		if left == 0 {
			return
		}
	}
}

// takeDue removes and returns the requests whose wait has ended. It also returns the number of requests that are left.
func (p *Proxy) takeDue() (due []*call, left int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	active, mayWait := p.current.Load(), p.waitRule()
	p.waiting = slices.DeleteFunc(p.waiting, func(c *call) bool {
		isDue := active.takes(c) || !mayWait(c)
		if isDue {
			due = append(due, c)
		}
		return isDue
	})
	return due, len(p.waiting)
}
