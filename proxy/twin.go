package proxy

import (
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Separate connections for clients with passwords
//
// The nodes give other rights to the connections that carry the requests of clients with a password; see package
// access. A proxy therefore has a twin for those clients: a second Proxy, with connections of its own. The proxy
// that the program has created is the twin's parent. The invariants are:
//
//  1. Every connection of the twin sends codec.TwinRequest before any request. No connection of the parent does.
//     Test: TestOnlyTwinConnectionsGetTheServedRights.
//  2. The twin has the parent's servers and settings, and is closed with the parent.
//     Tests: TestTwinHasItsParentsServers, TestTwinIsClosedWithItsParent.
//  3. Only the parent chooses the cluster (home.go). The twin chooses its own active server in that cluster.
//     Test: TestTwinStaysWithItsParentsCluster.
//  4. The parent's Settle and Status cover the twin. Test: TestStatusCoversTheTwin.
//  5. The parent's lock is acquired before the twin's.
//  6. Each has its own cache, of half the configured size. Test: TestTwinHasItsOwnCache.

var _ access.TwinSource = proxyExtension{}

// PasswordTwin implements [access.TwinSource]. It creates the twin at the first call.
func (p proxyExtension) PasswordTwin() store.Records {
	p.mu.Lock()
	defer p.mu.Unlock()
	if twin := p.twin.Load(); twin != nil {
		return twin
	}
	cfg := p.cfg
	cfg.Logger = cfg.Logger.With("for", "passwords")
	cfg.Servers = nil
	for _, u := range p.upstreams {
		// Closing a twin that has servers would wait for goroutines that need p.mu.
		if !u.removed && !p.closed {
			cfg.Servers = append(cfg.Servers, u.server)
		}
	}
	twin := newProxy(cfg, p.Proxy)
	p.twin.Store(twin)
	if p.closed {
		twin.Close()
	}
	return twin
}

// announceIfTwin tells the server if the new connection l belongs to a twin. It does not wait for the response, which
// precedes that of any later request. A server that does not know twins gives it the proxy's rights.
func (l *link) announceIfTwin() {
	if n, _ := l.remote.StateOps(); n > 0 && l.u.p.parent != nil {
		_, _ = l.conn.Start(wire.OpHave, []byte(codec.TwinRequest), func([]byte, error) {})
	}
}

// publishHome tells the twin, if there is one, that p has chosen a new home. The caller must hold p.mu.
func (p *Proxy) publishHome() {
	chosen := p.home
	p.latestChoice.Store(&chosen)
	if twin := p.twin.Load(); twin != nil && !p.closed {
		p.wg.Go(twin.reselect)
	}
}

// followParent gives the twin p its parent's home, if the parent has chosen a new one. The caller must hold p.mu.
func (p *Proxy) followParent() {
	choice := p.parent.latestChoice.Load()
	if choice == p.followedChoice {
		return
	}
	p.followedChoice = choice
	if !p.home.chosen || p.home.group != choice.group {
		p.applyDecision(decision{home: *choice, reason: "the proxy's other connections use it"})
		p.nudgeOthers(nil) // What the servers last reported about their cluster may be outdated.
	}
}

// mayMoveWith reports whether p may follow its active server u into a cluster (rule 6 of home.go). A twin may do so
// ahead of its parent if the parent uses the same server, because the parent is about to do the same.
func (p *Proxy) mayMoveWith(u *upstream) bool {
	if p.parent == nil {
		return true
	}
	theirs := p.parent.current.Load()
	return theirs != nil && theirs.u.server.Name == u.server.Name
}

// announceReachable ends the backoff of p's twin or parent for the named server, to which p has just connected.
func (p *Proxy) announceReachable(server string) {
	other := p.parent
	if other == nil {
		other = p.twin.Load()
	}
	if other == nil {
		return
	}
	other.mu.Lock()
	defer other.mu.Unlock()
	for _, u := range other.upstreams {
		// If a server has room for only one of the two connections, they must not keep displacing each other.
		isBackingOff := u.link == nil && u.failedAt.After(u.since)
		if u.server.Name == server && isBackingOff {
			u.nudge()
		}
	}
}

// addTwin adds the status of the twin to s, the status of its parent. A server is ready only if it is ready for both.
func (s *Status) addTwin(twin Status) {
	s.Refused += twin.Refused
	s.Again += twin.Again
	s.Unknown += twin.Unknown
	s.Cache.add(twin.Cache)
	s.UsesRecords = s.UsesRecords || twin.UsesRecords
	var usedByTwin *ServerStatus
	for _, theirs := range twin.Servers {
		i := slices.IndexFunc(s.Servers, func(one ServerStatus) bool { return one.Name == theirs.Name })
		if i < 0 { // The server has been taken off the list.
			continue
		}
		one := &s.Servers[i]
		one.InFlight += theirs.InFlight
		if one.State == Ready && theirs.State != Ready {
			one.State, one.Since, one.Error = theirs.State, theirs.Since, theirs.Error
		}
		if theirs.Used {
			usedByTwin = one
		}
	}
	// If the twin cannot use the parent's active server, show an active server that is ready for both.
	i := slices.IndexFunc(s.Servers, func(one ServerStatus) bool { return one.Used })
	if i >= 0 && s.Servers[i].State != Ready && usedByTwin != nil && usedByTwin.State == Ready {
		s.Servers[i].Used, usedByTwin.Used = false, true
	}
}
