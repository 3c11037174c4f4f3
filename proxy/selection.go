package proxy

import (
	"errors"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
)

// Server selection (active/standby failover with delayed failback)
//
// Proxy.current is the connection to the active server, which receives all new requests. selectServer reevaluates it
// under Proxy.mu after every state change and on every tick. The invariants are:
//
//  1. At most one server is active. Proxy.current is written only under Proxy.mu, and requests read it without locking.
//  2. A server that is down, or is outside the proxy's cluster (see home.go), is never active. A waiting server is
//     active only while no ready server qualifies, and only until no server has been ready for timing.failFastAfter.
//     From then on, requests fail immediately.
//  3. The proxy leaves a waiting server only for a server that has served a request or health check since the problem
//     was noticed. A cluster-wide election therefore causes no failover.
//  4. The proxy leaves a ready server for a more preferred server, or for the leader, only after the other server has
//     been ready for its failback delay. The delay grows with each failure, which damps flapping.
//  5. Calls are withdrawn from a suspect server only if they can be retried safely (see once.go), except when the proxy
//     starts to fail fast. Withdrawn calls are resent after Proxy.mu is released.

// A State describes the health of a server, as seen by the proxy.
type State int

// These are the states of a server.
const (
	Down    State = iota // the server has not responded on any open connection
	Waiting              // the server is reachable, but cannot serve requests
	Ready                // the server serves requests
	Foreign              // the server is reachable, but belongs to another cluster and gets no requests
)

// String returns the state as a word, such as "ready".
func (s State) String() string {
	return [...]string{"down", "waiting", "ready", "foreign"}[s]
}

// MarshalText implements [encoding.TextMarshaler], so that a State appears in JSON as a word, such as "ready".
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// These constants control the failback delay: how long a recovered server must be ready before the proxy returns to it.
// Their unit is the health check interval.
const (
	maxFailbackIntervals = 32
	// failbackResetIntervals is how long a server must stay in use, in health check intervals, before the proxy forgets
	// its earlier failures.
	failbackResetIntervals = 64
)

// markConnectFailed records that an attempt to connect to the server u failed with err.
func (p *Proxy) markConnectFailed(u *upstream, err error) {
	defer p.reselect() // The choice of a cluster at startup may have been waiting for this server.
	p.mu.Lock()
	defer p.mu.Unlock()
	if !u.tried || u.err == nil || u.err.Error() != err.Error() {
		u.log.Warn("server is down", "error", err)
	} else {
		u.log.Debug("server is still down", "error", err)
	}
	u.err = err
	u.failedAt = time.Now()
	u.stopping = false
	p.signalTrouble()
	p.markTried(u)
}

// markConnected records l as the new connection to the server u, and decides again which server is active.
func (p *Proxy) markConnected(u *upstream, l *link) {
	p.mu.Lock()
	u.link = l
	u.health = Waiting
	u.suspectSince = time.Now()
	u.clusterSince = time.Now()
	u.log.Info("connected to server")
	p.noteCluster(u, l.cluster)
	p.markTried(u)
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
	p.announceReachable(u.server.Name)
}

// markTried records that the first attempt to connect to the server u has finished. The caller must hold p.mu.
func (p *Proxy) markTried(u *upstream) {
	if !u.tried {
		u.tried = true
		p.untried--
	}
}

// wakeSettle wakes Proxy.Settle if the proxy has a server to use or has tried every server. The caller must hold p.mu.
func (p *Proxy) wakeSettle() {
	if p.untried == 0 || p.current.Load() != nil {
		select {
		case <-p.settled:
		default:
			close(p.settled)
		}
	}
}

// markLost marks a server as down because l, the connection to that server, was lost. Every request that fails on l
// calls markLost before it is retried. The retry can then go to another server at once, without waiting for the
// goroutine that monitors l.
func (p *Proxy) markLost(l *link) { p.drop(l, l.conn.Err()) }

var (
	// errLeaving is the reason recorded for dropping a server that has announced its shutdown.
	errLeaving = errors.New("the server is about to stop")
	// errWithdrawn is the reason for retrying a request after the proxy has stopped waiting for a slow server. The slow
	// server may still execute the request.
	errWithdrawn = errors.New("stopped waiting for an unresponsive server, which may still execute the request")
)

// leave stops sending requests on the connection l, whose server has announced its shutdown. If no other server is
// ready, leave does nothing and returns false.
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
	u.link = nil
	u.state = Down
	u.since = time.Now()
	u.err = why
	p.noteLoss(u, why)
	if !p.closed {
		u.log.Warn("lost connection to server", "error", u.err)
		p.signalTrouble()
	}
	if p.current.Load() == l {
		p.lostAt = time.Now()
		p.demote(u)
		p.nudgeOthers(u)
	}
	if why == errBadPath {
		u.failbackDelay = maxFailbackIntervals * p.timing.interval
	}
	if why == errLeaving {
		u.stopping = true
	}
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
}

// stallsAgain records that a connection to u has stalled although a new connection works. It reports whether the proxy
// should move to another server. One stall may be a firewall that has forgotten the connection. Another soon afterwards
// means that the path passes only small messages, such as health checks.
func (p *Proxy) stallsAgain(u *upstream) bool {
	p.mu.Lock()
	again := time.Since(u.stalledAt) < failbackResetIntervals*p.timing.interval
	u.stalledAt = time.Now()
	p.mu.Unlock()
	return again && p.readyExcept(u) != nil
}

// awaitsReport reports whether a connected server has not said which cluster it belongs to since the proxy lost its
// active server. Its last report may predate the cluster's ID. The caller must hold p.mu.
func (p *Proxy) awaitsReport() bool {
	if p.closed || p.shouldFailFast(time.Now()) {
		return false
	}
	return slices.ContainsFunc(p.upstreams, func(u *upstream) bool {
		return u.link != nil && u.link.leaderHint.Load() != nil && u.reportedAt.Before(p.lostAt)
	})
}

// replace switches from an unresponsive connection (old) to a new connection (l) to the same server. It resends the old
// connection's requests in flight if they are safe to retry.
func (p *Proxy) replace(old, l *link) {
	u := old.u
	p.mu.Lock()
	if u.link == nil { // the old connection was lost a moment ago
		u.health, u.suspectSince = Waiting, time.Now()
	}
	u.link = l
	p.noteCluster(u, l.cluster) // Another process may be listening at the server's address by now.
	if p.isAtHome(u) {
		p.updateBars()
		p.current.CompareAndSwap(old, l)
	}
	moved := append(old.withdrawRetryable(l), p.selectServer()...)
	p.mu.Unlock()
	p.wg.Go(func() { u.retire(old) })
	p.resend(moved)
}

// markSuspect records that the server at the other end of the connection l may be failing. If the proxy is using that
// server, or has requests in flight there, markSuspect also starts health checks of the other servers, to find a
// replacement.
func (p *Proxy) markSuspect(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.u.link != l || !l.u.suspectSince.IsZero() {
		return
	}
	l.u.suspectSince = time.Now()
	if p.current.Load() == l || l.inFlight() > 0 {
		p.nudgeOthers(l.u)
	}
}

// nudgeOthers makes every server except u reconnect or send a health check immediately. The caller must hold p.mu.
func (p *Proxy) nudgeOthers(u *upstream) {
	for _, other := range p.upstreams {
		if other != u {
			other.nudge()
		}
	}
}

// nudge tells the goroutine that monitors this server to reconnect, or to send a health check, immediately.
func (u *upstream) nudge() {
	select {
	case u.nudged <- struct{}{}:
	default:
	}
}

// setState records the health s of the server at the other end of the connection l. s must be Waiting or Ready. If the
// state changed, the proxy chooses again which server to use.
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
	if u.health == s {
		p.mu.Unlock()
		return
	}
	u.health = s
	if s == Waiting && u.suspectSince.IsZero() {
		u.suspectSince = now
	}
	p.updateState(u)
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
	p.register()
}

// updateState derives the state of the server u from its health and its cluster, and logs a change. It does nothing if
// the server is down. The caller must hold p.mu.
func (p *Proxy) updateState(u *upstream) {
	before, s := u.state, p.limitState(u)
	if u.link == nil || s == before {
		return
	}
	u.state = s
	u.since = time.Now()
	u.reportedForeign = false
	switch {
	case s == Ready:
		u.log.Info("server is ready")
	case s == Waiting && before == Ready:
		u.log.Warn("server is reachable but is not serving requests")
	}
}

// reselect decides again which server receives new requests. It is called periodically, and whenever a server reports
// its cluster's leader, because the best choice may have changed.
func (p *Proxy) reselect() {
	p.mu.Lock()
	moved := p.selectServer()
	p.mu.Unlock()
	p.resend(moved)
}

// resend retries the given requests on the active server, after the proxy has stopped waiting for their previous
// server. Writes without a request ID are not safe to retry, and fail instead.
func (p *Proxy) resend(calls []*call) {
	for _, c := range calls {
		c.retry(errWithdrawn)
	}
}

// shouldFailFast reports whether no server has been ready for so long that requests should fail immediately. Failing
// fast saves a client from waiting for the full timeout on every request. The caller must hold p.mu.
func (p *Proxy) shouldFailFast(now time.Time) bool {
	for _, u := range p.upstreams {
		if u.state == Ready {
			p.readyAt = now
		}
	}
	return now.Sub(p.readyAt) >= p.timing.failFastAfter
}

// selectServer decides which server receives new requests. If it leaves an unhealthy server, it returns the requests
// that must be resent. The caller must hold p.mu, and must pass these requests to Proxy.resend after unlocking.
func (p *Proxy) selectServer() (moved []*call) {
	if p.closed {
		return nil
	}
	defer p.wakeSettle()
	cur, now := p.current.Load(), time.Now()
	p.updateHome(now)
	if !p.home.chosen && !mutant.AnyCluster {
		return nil
	}
	p.reportForeign(now)
	p.updateBars()
	p.reportNoRecords()
	if cur != nil && (cur.u.link != cur || !p.isAtHome(cur.u)) {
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
		best.chosenAt, best.stopping = now, false
		best.log.Info("using server", "state", best.state)
		p.current.Store(best.link)
		if cur != nil && cur.u.state == Waiting {
			p.demote(cur.u)
		}
		// Move the requests in flight to the new server only if the previous server seems to be failing. Otherwise let
		// them finish there.
		if cur != nil && !cur.u.suspectSince.IsZero() {
			moved = cur.withdrawRetryable(best.link)
		}
	case p.current.Swap(nil) == nil:
	case hopeless && cur != nil:
		p.cfg.Logger.Error("no server is ready; requests fail immediately with DISCONNECTED until one recovers")
		moved = cur.withdrawAll()
	case p.awaitsReport():
		p.cfg.Logger.Warn("no server of the cluster is connected; asking the other servers which cluster they are in")
	default:
		p.cfg.Logger.Error("all servers are down; requests fail with DISCONNECTED until one is reachable")
	}
	p.pruneRemoved()
	p.chooseWitness()
	p.reportLastServer(now)
	return moved
}

// bestReady returns the server that should receive new requests, or nil if no ready server is suitable. cur is the
// connection to the server currently in use, or nil. The caller must hold p.mu.
//
// If the current server is reachable but cannot serve requests, the cluster may be electing a leader. All servers then
// recover at nearly the same time, so switching would gain nothing. In this case, bestReady ignores servers that have
// only just become ready.
func (p *Proxy) bestReady(cur *link, now time.Time) (best *upstream) {
	for _, u := range p.upstreams {
		switch {
		case u.state != Ready || best != nil:
		case cur == nil || u == cur.u,
			cur.u.state == Ready && u.index < cur.u.index && p.mayReturnTo(u, cur.u, now),
			cur.u.state == Waiting && !u.healthyAt.Before(cur.u.suspectSince) && now.Sub(u.since) >= p.timing.tick:
			best = u
		}
	}
	return best
}

// bestWaiting returns the server to use while no server can serve requests. It prefers the server of cur, the
// connection currently in use. If cur is nil, it returns the first reachable server, or nil if there is none. The
// caller must hold p.mu.
func (p *Proxy) bestWaiting(cur *link) *upstream {
	if cur != nil {
		return cur.u
	}
	for _, u := range p.upstreams {
		if u.state == Waiting && p.isAtHome(u) {
			return u
		}
	}
	return nil
}

// mayFailBack reports whether the server u has been ready for long enough that the proxy may return to it. The caller
// must hold Proxy.mu.
func (u *upstream) mayFailBack(now time.Time) bool {
	delay := u.failbackDelay
	if u.stopping { // A server that is shutting down may keep accepting connections for a while.
		delay = max(delay, maxFailbackIntervals/2*u.p.timing.interval)
	}
	return now.Sub(u.since) >= delay
}

// demote updates u.failbackDelay after the server u has failed. This delay is how long u must be healthy again before
// the proxy returns to it. The delay doubles with each failure, up to a limit. It is reset to zero if u had been in use
// for a long time before it failed. The caller must hold p.mu.
func (p *Proxy) demote(u *upstream) {
	i := p.timing.interval
	if time.Since(u.chosenAt) > failbackResetIntervals*i {
		u.failbackDelay = 0
	} else {
		u.failbackDelay = min(max(2*u.failbackDelay, i), maxFailbackIntervals*i)
	}
}

// readyExcept returns the connection to the first ready server that is not in except, or nil if there is none.
func (p *Proxy) readyExcept(except ...*upstream) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, other := range p.upstreams {
		if other.state == Ready && !slices.Contains(except, other) {
			return other.link
		}
	}
	return nil
}
