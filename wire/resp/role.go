package resp

import (
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A server reports the role of a replica during an outage, and as a follower with Config.Sentinel. Some clients, such
// as StackExchange.Redis, remember the role for a minute, and refuse to write meanwhile. So when the server would
// report a master again, it closes the connections that it has last told otherwise, as Redis Sentinel does.

// rolePoll is how often a server checks its role while a connection takes it for a replica.
const rolePoll = 250 * time.Millisecond

// toldReplica holds the connections to which INFO or ROLE has last reported the role of a replica.
type toldReplica struct {
	mu      sync.Mutex
	conns   map[*clientConn]struct{}
	polling bool
}

// replicaOf is [sentinel.replicaOf] for this connection. Sentinel does not cover the ports with cluster passwords.
func (cc *clientConn) replicaOf() wire.Address {
	if cc.usesClusterPassword() {
		return wire.Address{}
	}
	return cc.s.sentinel.replicaOf()
}

// noteRole records which role the client has been told.
func (cc *clientConn) noteRole(replica bool) {
	t := &cc.s.toldReplica
	t.mu.Lock()
	defer t.mu.Unlock()
	isScript := cc.id == 0 // A script's placeholder for the connection has no ID.
	avoidsWrites := replica && !isScript && !cc.mode.isSentinel.Load()
	if !avoidsWrites || cc.conn.Over() {
		delete(t.conns, cc)
		return
	}
	if !t.polling {
		t.conns, t.polling = make(map[*clientConn]struct{}), true
		cc.s.monitor.spawn(cc.s.awaitMasterRole)
	}
	t.conns[cc] = struct{}{}
}

// awaitMasterRole closes the connections in s.toldReplica once the server is a master. It spares a connection for as
// long as one of its commands blocks or waits.
func (s *Server) awaitMasterRole() {
	for t, again := &s.toldReplica, true; again && wait.For(s.monitor.ctx, rolePoll); {
		isReady, isFollower := store.Ready(s.cfg.Store) == nil, !s.sentinel.replicaOf().IsZero()
		t.mu.Lock()
		for cc := range t.conns {
			isMaster := isReady && (!isFollower || cc.usesClusterPassword())
			if isMaster && !cc.conn.IsWaiting() && !s.blockedCalls.has(cc) {
				cc.conn.End("")
				delete(t.conns, cc)
			}
		}
		again = len(t.conns) > 0
		t.polling = again
		t.mu.Unlock()
	}
}
