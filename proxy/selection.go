package proxy

import (
	"errors"
	"time"
)

// A State is what is known of a server.
type State int

// The states of a server.
const (
	Down    State = iota // no connection on which it answers
	Waiting              // it answers pings, but not requests that need its sessions
	Ready                // it answers
)

func (s State) String() string {
	return [...]string{"down", "waiting", "ready"}[s]
}

// MarshalText makes the state a word in JSON.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Bounds of upstream.hold, in probe intervals.
const (
	maxFailbackIntervals   = 32
	failbackResetIntervals = 64 // a server that was in use for so long before trouble came starts again without a hold
)

// failed records a failed attempt to connect.
func (p *Proxy) markConnectFailed(u *upstream, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !u.tried || u.err == nil || u.err.Error() != err.Error() {
		u.log.Warn("server is down", "error", err)
	} else {
		u.log.Debug("server is still down", "error", err)
	}
	u.err = err
	p.signalTrouble()
	p.markTried(u)
}

// connected puts a new link to a server into use.
func (p *Proxy) markConnected(u *upstream, l *link) {
	p.mu.Lock()
	u.link, u.state, u.since, u.suspectSince = l, Waiting, time.Now(), time.Now()
	u.log.Info("server is there")
	moved := p.selectServer()
	p.markTried(u)
	p.mu.Unlock()
	p.resend(moved)
}

// markTried records that a server has been tried once, and ends Settle when that decides it. The caller holds mu.
func (p *Proxy) markTried(u *upstream) {
	if !u.tried {
		u.tried = true
		p.untried--
	}
	if p.untried == 0 || p.current.Load() != nil {
		select {
		case <-p.settled:
		default:
			close(p.settled)
		}
	}
}

// lost marks a link's server as down because the connection is lost. Each of the link's calls does so before it is sent
// elsewhere, so that no call waits for the goroutine that watches the link.
func (p *Proxy) markLost(l *link) { p.drop(l, l.conn.Err()) }

var (
	// errLeaving is why no more requests are sent to a server that still answers.
	errLeaving = errors.New("the server is about to stop")
	// errWithdrawn is why a request is taken back from a server that may still answer it.
	errWithdrawn = errors.New("the server has not answered so far")
)

// leave has all further requests go to another server, since l's is about to stop, and tells whether there is one.
func (p *Proxy) leave(l *link) bool {
	if p.readyExcept(l.u) == nil {
		return false
	}
	p.drop(l, errLeaving)
	p.wg.Go(func() { l.u.retire(l) })
	return true
}

func (p *Proxy) drop(l *link, why error) {
	p.mu.Lock()
	u := l.u
	if u.link != l {
		p.mu.Unlock()
		return
	}
	u.link, u.state, u.since, u.err = nil, Down, time.Now(), why
	if !p.closed {
		u.log.Warn("server is lost", "error", u.err)
		p.signalTrouble()
	}
	if p.current.Load() == l {
		p.demote(u)
		for _, other := range p.upstreams {
			if other != u {
				other.nudge()
			}
		}
	}
	if why == errLeaving {
		u.failbackDelay = maxFailbackIntervals / 2 * p.timing.interval // the server may take connections until it stops
	}
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
}

// replace puts link l in the place of old, a link to the same server that is given up.
func (p *Proxy) replace(old, l *link) {
	u := old.u
	p.mu.Lock()
	switch {
	case u.link == nil: // lost a moment ago
		u.state, u.since, u.suspectSince = Waiting, time.Now(), time.Now()
	case p.current.Load() == old:
		p.current.Store(l)
	}
	u.link = l
	moved := append(old.withdrawRetryable(l), p.selectServer()...)
	p.mu.Unlock()
	p.wg.Go(func() { u.retire(old) })
	p.resend(moved)
}

// doubt notes that a server may not be able to answer. If the server is in use, the others are asked whether they can.
func (p *Proxy) markSuspect(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.u.link != l || !l.u.suspectSince.IsZero() {
		return
	}
	l.u.suspectSince = time.Now()
	if p.current.Load() != l {
		return
	}
	for _, u := range p.upstreams {
		if u != l.u {
			u.nudge()
		}
	}
}

// nudge has the upstream's goroutine connect, or ask a question, now.
func (u *upstream) nudge() {
	select {
	case u.nudged <- struct{}{}:
	default:
	}
}

// setState sets the state of a server that answers pings.
func (p *Proxy) setState(l *link, s State) {
	p.mu.Lock()
	u, now := l.u, time.Now()
	if u.link != l {
		p.mu.Unlock()
		return
	}
	if s == Ready {
		u.healthyAt, u.suspectSince = now, time.Time{}
	}
	if u.state == s {
		p.mu.Unlock()
		return
	}
	u.state, u.since = s, now
	if s == Waiting {
		if u.suspectSince.IsZero() {
			u.suspectSince = now
		}
		u.log.Warn("server is there but does not answer requests")
	} else {
		u.log.Info("server is ready")
	}
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
	p.register()
}

// rechoose chooses again, since time has gone by or a server has given advice: another may be the best now.
func (p *Proxy) reselect() {
	p.mu.Lock()
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
}

// resend sends calls to the server that is now in use. Writes without an identity end here.
func (p *Proxy) resend(calls []*call) {
	for _, c := range calls {
		c.retry(errWithdrawn)
	}
}

// hopeless tells whether no server has been ready for long. A request that would wait for one is likely to wait in
// vain, and so are the next ones of the same program. The caller holds mu.
func (p *Proxy) shouldFailFast(now time.Time) bool {
	for _, u := range p.upstreams {
		if u.state == Ready {
			p.readyAt = now
		}
	}
	return now.Sub(p.readyAt) >= p.timing.failFastAfter
}

// choose decides which server is used. It returns the calls that it took from a server that can't answer, which the
// caller has to pass to resend. The caller holds mu.
func (p *Proxy) selectServer() (moved []*call) {
	if p.closed {
		return nil
	}
	cur, now := p.current.Load(), time.Now()
	if cur != nil && cur.u.link != cur {
		cur = nil
	}
	best, hopeless := p.bestReady(cur, now), p.shouldFailFast(now)
	if best != nil {
		best = p.followLeaderHint(best, cur, now)
	} else if !hopeless {
		best = p.bestWaiting(cur)
	}
	switch {
	case best != nil && cur != nil && best == cur.u:
	case best != nil:
		best.chosenAt = now
		best.log.Info("server is used", "state", best.state)
		p.current.Store(best.link)
		if cur != nil && cur.u.state == Waiting {
			p.demote(cur.u)
		}
		if cur != nil && !cur.u.suspectSince.IsZero() { // as it is of every server that is waiting
			moved = cur.withdrawRetryable(best.link)
		}
	case p.current.Swap(nil) == nil:
	case hopeless && cur != nil:
		p.cfg.Logger.Error("no server answers requests: they are answered DISCONNECTED at once until one does")
		moved = cur.withdrawAll()
	default:
		p.cfg.Logger.Error("no server is left: requests are answered DISCONNECTED until one is")
	}
	p.pruneRemoved()
	return moved
}

// bestReady returns the server to use if one is ready. The server in use has the link cur, nil if there is none.
//
// A server that has only just become ready is not preferred to the server in use, which is waiting: when an election
// ends, all servers become ready, and some a little sooner. The caller holds mu.
func (p *Proxy) bestReady(cur *link, now time.Time) (best *upstream) {
	for _, u := range p.upstreams {
		switch {
		case u.state != Ready || best != nil:
		case cur == nil || u == cur.u,
			cur.u.state == Ready && u.index < cur.u.index && now.Sub(u.since) >= u.failbackDelay,
			cur.u.state == Waiting && !u.healthyAt.Before(cur.u.suspectSince) && now.Sub(u.since) >= p.timing.tick:
			best = u
		}
	}
	return best
}

// bestWaiting returns the server whose answers to wait for, nil if all are down. The caller holds mu.
func (p *Proxy) bestWaiting(cur *link) *upstream {
	if cur != nil {
		return cur.u
	}
	for _, u := range p.upstreams {
		if u.state == Waiting {
			return u
		}
	}
	return nil
}

// demote sets how long a server that was left because of trouble must be ready before it is preferred again: longer
// each time, unless the server was in use for long. The caller holds mu.
func (p *Proxy) demote(u *upstream) {
	i := p.timing.interval
	if time.Since(u.chosenAt) > failbackResetIntervals*i {
		u.failbackDelay = 0
	} else {
		u.failbackDelay = min(max(2*u.failbackDelay, i), maxFailbackIntervals*i)
	}
}

// readyExcept returns the link to the first server other than u that is ready; nil if there is none.
func (p *Proxy) readyExcept(u *upstream) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, other := range p.upstreams {
		if other != u && other.state == Ready {
			return other.link
		}
	}
	return nil
}
