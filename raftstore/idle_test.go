package raftstore_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// The tests in this file run on the fake clock, where elapsed time is exact.
const (
	idleHeartbeatTimeout = 500 * time.Millisecond
	// followerDelay is the longest time until a follower learns of the last commit: twice Raft's commit timeout, and a
	// margin.
	followerDelay = 60 * time.Millisecond
)

// A raftCounter is a Network that counts the writes to its outgoing Raft connections.
type raftCounter struct {
	raftstore.Network
	writes *atomic.Int64
}

func (n raftCounter) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &countedConn{Conn: c, writes: n.writes}, nil
}

type countedConn struct {
	net.Conn
	writes *atomic.Int64
	kind   byte // kind is the first byte that was written.
}

func (c *countedConn) Write(p []byte) (int, error) {
	if c.kind == 0 && len(p) > 0 {
		c.kind = p[0]
	}
	if c.kind == linkRaft {
		c.writes.Add(1)
	}
	return c.Conn.Write(p)
}

// startQuietCluster starts a cluster with the default heartbeat timeout, and leaves it idle until its timers slow down.
func startQuietCluster(t *testing.T, change func(*raftstore.Config)) (*testcluster.Node, []*testcluster.Node) {
	t.Helper()
	leader, others := startIdleCluster(t, func(cfg *raftstore.Config) { cfg.Heartbeat = idleHeartbeatTimeout }, change)
	add(t, leader.Store, 0)
	<-time.After(3 * time.Second)
	return leader, others
}

// TestIdleReplicationPauses checks that an idle leader sends little more than five heartbeats per second to each
// follower, and stays in office.
func TestIdleReplicationPauses(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var writes atomic.Int64
		leader, others := startQuietCluster(t, func(cfg *raftstore.Config) {
			cfg.Network = raftCounter{cfg.Network, &writes}
		})
		const seconds = 10
		term, before := leader.Status().Term, writes.Load()
		<-time.After(seconds * time.Second)
		if n := int(writes.Load()-before) / len(others); n < 5*seconds || n > 6*seconds {
			t.Errorf("%d Raft requests per follower in %d s, want 5 to 6 per second", n, seconds)
		}
		if st := leader.Status(); st.Role != raftstore.RoleLeader || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.Role, st.Term)
		}
	})
}

// TestIdleClusterReactsAtOnce checks that the first write after a pause is committed, applied by the followers, flushed
// and expired as promptly as in a busy cluster.
func TestIdleClusterReactsAtOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		leader, others := startQuietCluster(t, func(*raftstore.Config) {})
		for i, ttl := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond, 4300 * time.Millisecond} {
			began := time.Now()
			testutil.OK(t, leader.Add(ctxFor(t, requestTimeout), id(1+i), data(1+i), ttl))
			index := leader.Status().Applied
			check := func(after time.Duration, what string, ok func(raftstore.Status) bool) {
				t.Helper()
				<-time.After(time.Until(began.Add(after)))
				for _, n := range append(others, leader) {
					if st := n.Status(); !ok(st) {
						t.Errorf("TTL %v: %s has not %s after %v", ttl, n.Config.Name, what, time.Since(began))
					}
				}
			}
			if took := time.Since(began); took > 10*time.Millisecond {
				t.Errorf("the write took %v", took)
			}
			check(followerDelay, "applied the write", func(st raftstore.Status) bool { return st.Applied >= index })
			check(followerDelay+300*time.Millisecond, "flushed",
				func(st raftstore.Status) bool { return st.Flushed >= index })
			check(ttl+followerDelay, "deleted the session", func(st raftstore.Status) bool { return st.Sessions == 1 })
			<-time.After(3 * time.Second)
		}
	})
}

// TestIdleLeaderWithShortLease checks that an idle leader keeps a lease that is shorter than its heartbeat interval.
func TestIdleLeaderWithShortLease(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		leader, _ := startQuietCluster(t, func(cfg *raftstore.Config) { cfg.Lease = 70 * time.Millisecond })
		term := leader.Status().Term
		<-time.After(3 * time.Second)
		if st := leader.Status(); st.Role != raftstore.RoleLeader || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.Role, st.Term)
		}
	})
}
