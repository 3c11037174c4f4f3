package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore/internal/base/errs"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
)

// grantTTL is how long a node may wait with joining after a Grant.
const grantTTL = time.Hour

// maxGrants bounds the grants that a node keeps.
const maxGrants = 64

// grants are the names of nodes that may join, once. They are kept by the node that was told so, in memory only: after
// a restart it has to be told again.
type grants struct {
	mu    sync.Mutex
	until map[string]time.Time
}

func (g *grants) give(name string, now time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.until == nil {
		g.until = make(map[string]time.Time)
	}
	for name, until := range g.until {
		if now.After(until) {
			delete(g.until, name)
		}
	}
	if len(g.until) >= maxGrants {
		return errs.Refuse("%d nodes may join already", maxGrants)
	}
	g.until[name] = now.Add(grantTTL)
	return nil
}

// has tells whether a node may join, and ends that if take is true.
func (g *grants) has(name string, take bool, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	until, ok := g.until[name]
	if take {
		delete(g.until, name)
	}
	return ok && !now.After(until)
}

// Grant lets the node with a name join, once, within an hour. This is for clusters with Options.Grants.
func (m *Member) Grant(name string) error {
	if err := m.checkIsMember(); err != nil {
		return err
	}
	return m.admission.grants.give(name, time.Now())
}

// mayJoin tells whether a node of a name may join the cluster that this node leads.
func (a *admission) mayJoin(ctx context.Context, name string) bool {
	_, member := a.Raft.Named(name)
	return !a.Grants || member || a.isListed(name) || a.granted(ctx, request{Name: name, Dry: true, By: a.ID})
}

// useGrant ends the grant of a node that has been taken in.
func (a *admission) useGrant(name string) {
	if a.Grants {
		a.granted(a.Context, request{Name: name, By: a.ID})
	}
}

// granted tells whether any member was told that a node may join, and ends that unless the request is dry.
func (a *admission) granted(ctx context.Context, req request) (found bool) {
	found = a.grants.has(req.Name, !req.Dry, time.Now())
	for _, m := range a.Raft.Members() {
		if m.ID == a.ID || found && req.Dry {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, a.Timing.Hello)
		var out response
		err := a.Peers.Call(ctx, a.Raft.Peer(m), peerrpc.OpGranted, req, &out)
		cancel()
		found = found || err == nil && out.Member
	}
	return found
}
