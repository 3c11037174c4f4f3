package raftnode_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// The tests in this file repeat or prolong a fault on the fake clock. They count elections by the rise of the term, and
// fail if any write fails.

// faultRepeats is how often a test repeats its fault.
const faultRepeats = 6

// A troubledCluster is a stallingCluster with a chosen heartbeat timeout, and with disks that a test can slow down.
type troubledCluster struct {
	*stallingCluster
	heartbeat time.Duration
	fsyncs    []*atomic.Int64
}

// forEachCluster runs test on three and five nodes, with the default heartbeat timeout and a long one. The leader is
// n1, which has priority in a contested election.
func forEachCluster(t *testing.T, test func(*testing.T, *troubledCluster)) {
	t.Parallel()
	for _, size := range []int{3, 5} {
		for _, heartbeat := range []time.Duration{defaultHeartbeat, 3 * time.Second} {
			testutil.RunBubble(t, fmt.Sprintf("%d nodes, heartbeat %v", size, heartbeat), func(t *testing.T) {
				if size > 3 {
					testutil.Large(t)
				}
				c := &troubledCluster{heartbeat: heartbeat}
				c.stallingCluster = startStallingCluster(t, size, func(cfg *raftstore.Config) {
					cfg.Heartbeat = heartbeat
					c.fsyncs = append(c.fsyncs, rafttest.DelayFsync(cfg))
				})
				c.Newest()
				rafttest.MakeLeader(t, c.Nodes["n1"])
				c.Agree()
				test(t, c)
			})
		}
	}
}

func (c *troubledCluster) term() uint64 { return c.Leader().Status().Term }

func (c *troubledCluster) setFsync(d time.Duration) {
	for _, fsync := range c.fsyncs {
		fsync.Store(int64(d))
	}
}

// TestStallingLeaderLosesOffice checks that a node that keeps stalling for a little longer than its lease holds up the
// clients only until a healthy node leads. Raft's own random timer may let the stalling node win once more.
func TestStallingLeaderLosesOffice(t *testing.T) {
	forEachCluster(t, func(t *testing.T, c *troubledCluster) {
		before, slowWrites := c.term(), 0
		for i := range faultRepeats {
			if c.stall(t, c.Nodes["n1"], c.heartbeat+20*time.Millisecond, i) > c.heartbeat/2 {
				slowWrites++
			}
		}
		if elections := c.term() - before; elections > 2 || slowWrites > 2 {
			t.Errorf("%d stalls caused %d elections and %d slow writes", faultRepeats, elections, slowWrites)
		}
	})
}

// TestFlappingLink checks a link that keeps failing for longer than the heartbeat timeout, and breaks its connections.
// That costs one election while its node leads, and none afterwards.
func TestFlappingLink(t *testing.T) {
	forEachCluster(t, func(t *testing.T, c *troubledCluster) {
		before, flapping := c.term(), c.Nodes["n1"]
		for i := range faultRepeats {
			outage := c.heartbeat * time.Duration(11+i) / 10
			flapping.Isolate()
			time.AfterFunc(outage, flapping.Heal)
			next := time.After(outage + c.heartbeat/2)
			rafttest.Add(t, c.Nodes["n2"].Store, i)
			<-next
		}
		if elections := c.term() - before; elections > 2 || c.Leader() == flapping {
			t.Errorf("after %d elections, %s leads", elections, c.Leader().Config.Name)
		}
	})
}

// TestRestartingFollowers checks followers that restart together within the leader's lease. They grant each other
// pre-votes, but the leader may reach some of them while the candidate stores its term. These refuse their votes, and
// the newer term deposes the leader. The next election must not wait for a heartbeat timeout.
func TestRestartingFollowers(t *testing.T) {
	forEachCluster(t, func(t *testing.T, c *troubledCluster) {
		for i := range faultRepeats {
			leader, before := c.Leader(), c.term()
			c.Stop(c.Others(leader)...)
			c.Start()
			c.setFsync(time.Duration(10+3*i) * time.Millisecond)
			began := time.Now()
			rafttest.Add(t, leader.Store, i)
			took := time.Since(began)
			c.setFsync(0)
			if elections := c.term() - before; elections > 2 || took > 1500*time.Millisecond {
				t.Errorf("restart %d caused %d elections, and delayed a write by %v", i+1, elections, took)
			}
			synctest.Sleep(time.Second)
		}
	})
}

// TestFormerLeaderWinsIfNeeded checks that a stalling leader is soon elected again if its vote is needed and its log is
// the longest, although the missing voters never respond.
func TestFormerLeaderWinsIfNeeded(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startStallingCluster(t, 3, func(cfg *raftstore.Config) { cfg.Lease = defaultHeartbeat / 2 })
		leader := c.Leader()
		silent := c.stallOf(c.Others(leader)[0].Config.Peer)
		silent.Store(time.Now().Add(5 * time.Second).UnixNano())
		const stall = 300 * time.Millisecond
		for i := range 3 {
			began := time.Now()
			c.stallOf(leader.Config.Peer).Store(began.Add(stall).UnixNano())
			rafttest.Add(t, leader.Store, i)
			if took := time.Since(began); took > stall+200*time.Millisecond {
				t.Errorf("stall %d delayed a write by %v", i+1, took)
			}
			synctest.Sleep(time.Second)
		}
	})
}

// A countingNetwork counts its dials.
type countingNetwork struct {
	raftstore.Network
	dials *atomic.Int64
}

func (n countingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.dials.Add(1)
	return n.Network.Dial(ctx, address)
}

// TestNodeWithoutQuorumStaysQuiet checks that a node that stays alone keeps its term, dials and logs at a low
// rate, and serves soon after the other nodes return.
func TestNodeWithoutQuorumStaysQuiet(t *testing.T) {
	testutil.Large(t)
	const seconds = 20 * 60
	for _, name := range []string{"n1", "n2"} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			var log testutil.Buffer
			var dials atomic.Int64
			c := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
				cfg.Heartbeat = defaultHeartbeat
				cfg.Network = countingNetwork{cfg.Network, &dials}
				cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			})
			rafttest.MakeLeader(t, c.Nodes["n1"])
			c.Newest()
			c.Agree()
			survivor := c.Nodes[name]
			term := survivor.Status().Term
			survivor.Isolate() // No election may begin while the other nodes stop.
			c.Stop(c.Others(survivor)...)
			survivor.Heal()
			synctest.Sleep(seconds * time.Second)

			lines := strings.Count(log.String(), "\n")
			t.Logf("%d dials and %d log messages in %d s", dials.Load(), lines, seconds)
			if dials.Load() > 15*seconds || lines > seconds {
				t.Error("the node is too busy")
			}
			if got := survivor.Status().Term; got != term {
				t.Errorf("the term has risen from %d to %d", term, got)
			}
			c.Start()
			began := time.Now()
			rafttest.Add(t, survivor.Store, 1)
			if took := time.Since(began); took > 3*defaultHeartbeat {
				t.Errorf("the first write took %v", took)
			}
		})
	}
}
