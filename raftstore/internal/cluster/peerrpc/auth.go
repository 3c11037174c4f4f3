package peerrpc

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire"
)

// These constants limit how often each node may open a Raft client session, which the cluster uses to detect retried
// writes (Raft thesis, section 6.3). A process normally opens one at startup and one after a failure.
const (
	SessionBurst = 64
	SessionEvery = 4 * time.Second
)

// maxLimitedNodes is the maximum number of nodes for which sessionLimits keeps a rate limiter.
const maxLimitedNodes = 16

// sessionLimits limits the rate at which each node opens Raft client sessions, because the state machine retains every
// client session for a while.
type sessionLimits struct {
	mu    sync.Mutex
	nodes map[string]*rate.Limiter // nodes maps each node name to its rate limiter.
}

func (l *sessionLimits) allow(from serverid.ID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	limit := l.nodes[from.Name()]
	if limit == nil {
		if l.nodes == nil || len(l.nodes) >= maxLimitedNodes {
			l.nodes = make(map[string]*rate.Limiter)
		}
		limit = rate.NewLimiter(rate.Every(SessionEvery), SessionBurst)
		l.nodes[from.Name()] = limit
	}
	return limit.Allow()
}

// isAuthorized reports whether the server from may send the operation op to this node.
//
// Each connection belongs to one server: its header carries the server ID, and TLS, if enabled, proves the name.
// Members may send any request. Other servers may only send hello, join, membership query and bootstrap requests. The
// membership handler separately checks that a payload does not impersonate another node.
func isAuthorized(n *replica.Replica, from serverid.ID, op wire.Op) bool {
	switch op {
	case OpHello, OpJoin, OpMember, OpBootstrap:
		return true
	}
	return n.Raft.Knows(from)
}
