package raftstore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// wantLeaderThroughout checks that none of the nodes reports the lack of a leader during the time d.
func wantLeaderThroughout(t *testing.T, d time.Duration, nodes ...*testcluster.Node) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); synctest.Sleep(50 * time.Millisecond) {
		for _, n := range nodes {
			if since := n.Optional().Member.LeaderlessSince(); !since.IsZero() {
				t.Fatalf("%s reports no leader for %v", n.Config.Name, time.Since(since))
			}
		}
	}
}

// TestAbsenceCountsFromTheLastContact cuts off a node between two of its readiness checks.
func TestAbsenceCountsFromTheLastContact(t *testing.T) {
	for title, choose := range map[string]func(*testcluster.Cluster) *testcluster.Node{
		"leader":   (*testcluster.Cluster).Leader,
		"follower": func(c *testcluster.Cluster) *testcluster.Node { return c.Followers()[0] },
	} {
		testutil.RunBubble(t, title, func(t *testing.T) {
			c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.Heartbeat = 0 })
			n := choose(c)
			cut := time.Now().Truncate(time.Second).Add(2500 * time.Millisecond)
			wantLeaderThroughout(t, time.Until(cut), c.Running()...)
			n.Isolate()
			wantLeaderThroughout(t, 1500*time.Millisecond, c.Others(n)...)
			if since := n.Optional().Member.LeaderlessSince(); since.Sub(cut).Abs() > 200*time.Millisecond {
				t.Errorf("the absence began at %v, want %v", since, cut)
			}
			n.Heal()
			testutil.Eventually(t, "the absence ends", func() bool {
				return n.Optional().Member.LeaderlessSince().IsZero()
			})
		})
	}
}

// TestElectionIsNoAbsence replaces a silent leader in a cluster whose heartbeat timeout exceeds the request timeout.
func TestElectionIsNoAbsence(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.Heartbeat = 3 * time.Second })
		followers := c.Followers()
		wantLeaderThroughout(t, 2*time.Second, followers...)
		c.Leader().Isolate()
		wantLeaderThroughout(t, 10*time.Second, followers...)
	})
}

// TestSlowFollowerDisksAreNoAbsence stalls the disks of all followers, which then acknowledge no entry.
func TestSlowFollowerDisksAreNoAbsence(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const stall = 3 * time.Second
		c := testcluster.Start(t, 3, rafttest.WatchDisk, func(cfg *raftstore.Config) { cfg.Heartbeat = time.Second })
		leader := c.Leader()
		end := time.Now().Add(stall)
		for _, n := range c.Followers() {
			rafttest.OnDiskWrite(n.Store, func() error {
				time.Sleep(time.Until(end))
				return nil
			})
		}
		ctx := rafttest.Ctx(t)
		go func() { _ = leader.Add(ctx, rafttest.SessionID(1), rafttest.SessionData(1), time.Hour) }()
		wantLeaderThroughout(t, stall, c.Running()...)
	})
}
