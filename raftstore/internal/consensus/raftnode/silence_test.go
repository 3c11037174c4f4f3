package raftnode_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// The tests in this file run on the fake clock, where elapsed time is exact.

// A stallingCluster is a cluster with the default heartbeat timeout, in which each node's traffic can be held up.
type stallingCluster struct {
	*testcluster.Cluster
	stalls sync.Map // stalls maps a node's peer address to the end of its stall; see stallingNetwork.until.
}

func startStallingCluster(t *testing.T, size int, changes ...func(*raftstore.Config)) *stallingCluster {
	c := new(stallingCluster)
	c.Cluster = testcluster.Start(t, size, func(cfg *raftstore.Config) {
		cfg.Heartbeat = rafttest.IdleHeartbeatTimeout
		cfg.Network = stallingTargets{stallingNetwork{cfg.Network, c.stallOf(cfg.Peer)}, c}
		for _, change := range changes {
			change(cfg)
		}
	})
	return c
}

func (c *stallingCluster) stallOf(address string) *atomic.Int64 {
	until, _ := c.stalls.LoadOrStore(address, new(atomic.Int64))
	return until.(*atomic.Int64)
}

// stallingTargets is a Network that neither connects nor sends to a node during that node's stall.
type stallingTargets struct {
	raftstore.Network
	cluster *stallingCluster
}

func (n stallingTargets) Dial(ctx context.Context, address string) (net.Conn, error) {
	until := n.cluster.stallOf(address)
	select {
	case <-time.After(time.Until(time.Unix(0, until.Load()))):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return stallingNetwork{n.Network, until}.Dial(ctx, address)
}

// stall holds up the requests from and to n for the duration d. It returns how long a write through another node takes.
// It returns only when the cluster has had time to recover.
func (c *stallingCluster) stall(t *testing.T, n *testcluster.Node, d time.Duration, session int) time.Duration {
	began := time.Now()
	c.stallOf(n.Config.Peer).Store(began.Add(d).UnixNano())
	rafttest.Add(t, c.Others(n)[0].Store, session)
	took := time.Since(began)
	<-time.After(time.Until(began.Add(d + time.Second)))
	return took
}

// TestSilentLeaderIsReplaced checks that a leader whose connections stay open is replaced soon after the heartbeat
// timeout. It repeats the failover, because Raft's own random timer interferes with only some of the elections.
func TestSilentLeaderIsReplaced(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				c := startStallingCluster(t, size)
				for i := range 10 {
					if took := c.stall(t, c.Leader(), time.Second, i); took > 900*time.Millisecond {
						t.Errorf("failover %d took %v", i+1, took)
					}
				}
			})
		})
	}
}

// TestFollowerStopsDialingTheOldLeader checks that a dial to a silent leader does not hold up a follower's requests
// after the election.
func TestFollowerStopsDialingTheOldLeader(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startStallingCluster(t, 3)
		leader := c.Leader()
		time.AfterFunc(time.Millisecond, func() { // Break the connections once the stall has begun.
			leader.Isolate()
			leader.Heal()
		})
		c.stallOf(leader.Config.Peer).Store(time.Now().Add(2 * time.Second).UnixNano())
		began := time.Now()
		var writes sync.WaitGroup
		for i, n := range c.Others(leader) {
			writes.Go(func() { rafttest.Add(t, n.Store, i) })
		}
		writes.Wait()
		if took := time.Since(began); took > 900*time.Millisecond {
			t.Errorf("the failover took %v", took)
		}
	})
}

// TestLeaderReturnsAfterItsLease checks stalls that end just after the leader has stepped down. Its delayed heartbeats
// then reach the followers, which would wait for another heartbeat timeout.
func TestLeaderReturnsAfterItsLease(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startStallingCluster(t, 3)
		for i := range 12 {
			stall := rafttest.IdleHeartbeatTimeout + time.Duration(i)*11*time.Millisecond
			if took := c.stall(t, c.Leader(), stall, i); took > 900*time.Millisecond {
				t.Errorf("a stall of %v delayed a write by %v", stall, took)
			}
		}
	})
}

// TestLeaderReturnsBesideSilentVoter checks that a follower does not refuse its former leader while its own round of
// pre-votes, which it cannot win, waits for a silent voter.
func TestLeaderReturnsBesideSilentVoter(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startStallingCluster(t, 3)
		leader, silent := c.Nodes["n3"], c.Nodes["n2"] // The follower n1 has the lowest ID.
		var waits []time.Duration
		for i := range 11 {
			rafttest.MakeLeader(t, leader)
			<-time.After(time.Second)
			began := time.Now()
			c.stallOf(silent.Config.Peer).Store(began.Add(2 * time.Second).UnixNano())
			c.stallOf(leader.Config.Peer).Store(began.Add(650 * time.Millisecond).UnixNano())
			rafttest.Add(t, leader.Store, i)
			waits = append(waits, time.Since(began))
			<-time.After(2 * time.Second)
		}
		slices.Sort(waits)
		// Judge by the median, because Raft's own random timer interferes with some elections.
		if waits[len(waits)/2] > 950*time.Millisecond {
			t.Errorf("the writes took %v", waits)
		}
	})
}

// TestStalledFollowerCausesNoElection checks that one voter's observation of silence does not depose the leader.
func TestStalledFollowerCausesNoElection(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startStallingCluster(t, 3)
		leader := c.Leader()
		term := leader.Status().Term
		for i := range 6 {
			stall := rafttest.IdleHeartbeatTimeout + time.Duration(i)*100*time.Millisecond
			c.stall(t, c.Others(leader)[i%2], stall, i)
			if got := leader.Status().Term; got != term {
				t.Fatalf("a follower's stall of %v raised the term from %d to %d", stall, term, got)
			}
		}
	})
}

// TestRestartedNodesElectAtOnce checks that a cluster does not wait for a heartbeat timeout after all nodes have
// restarted, and that the restart of one follower causes no election.
func TestRestartedNodesElectAtOnce(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		c.Stop()
		began := time.Now()
		c.Start()
		leader := c.Leader()
		if took := time.Since(began); took >= leader.Config.Heartbeat {
			t.Errorf("the election took %v", took)
		}
		c.Agree() // Two voters that do not know the leader yet would be a majority.
		term := leader.Status().Term
		for _, follower := range c.Others(leader) {
			follower.Restart()
			<-time.After(leader.Config.Heartbeat)
		}
		if got := leader.Status().Term; got != term {
			t.Errorf("the followers' restarts raised the term from %d to %d", term, got)
		}
	})
}
