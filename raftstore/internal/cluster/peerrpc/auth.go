package peerrpc

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/wire"
)

// A process opens a client session when it starts and after failures. These bound how many a node may open.
const (
	SessionBurst = 64
	SessionEvery = 4 * time.Second
)

// maxLimitedNodes bounds the nodes that are told apart by sessionLimits.
const maxLimitedNodes = 16

// sessionLimits bound the client sessions that each node opens, since the state machine keeps them for a while.
type sessionLimits struct {
	mu    sync.Mutex
	nodes map[string]*rate.Limiter // by name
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

// isAuthorized tells whether a server may make a request to this node.
//
// A connection is one server's: its greeting has the ID, and with certificates the name is proved. Members may ask for
// everything. Whoever is no member may say hello, ask to be taken in, ask whether it is a member, and ask a new node to
// found a cluster with it. What a request says of a node, or in whose name it asks, must be the asker's own: whoever
// answers about membership sees to that.
func isAuthorized(n *replica.Replica, from serverid.ID, op wire.Op) bool {
	switch op {
	case OpHello, OpJoin, OpMember, OpBootstrap:
		return true
	}
	return n.Raft.Knows(from)
}
