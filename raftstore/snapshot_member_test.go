package raftstore_test

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// While a follower is away nodes come and go, before the snapshot that it will be sent is taken, or after. It comes to
// know the members that there are, and still does when it is started again.
func TestMembersChangeWhileAway(t *testing.T) {
	testutil.Large(t) // "make test" runs it without the race detector
	t.Parallel()
	for name, before := range map[string]bool{"before the snapshot": true, "after": false} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			c, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
			w := startWorkload(t, leader)
			away.Stop()
			left := leader.Status().LastIndex
			if !before {
				trimLogsPast(t, left, leader)
			}
			join := func(cfg *raftstore.Config) { cfg.Join = []string{leader.Config.Peer} }
			startNode(t, c, "n4", join)
			leader.Voters("n1", "n2", "n3", "n4")
			testcluster.Eventually(t, func() error {
				return leader.RemoveNode(ctxFor(t, requestTimeout), stays.Config.Name)
			})
			stays.Stop()
			startNode(t, c, "n5", join)
			names := []string{leader.Config.Name, away.Config.Name, "n4", "n5"}
			leader.Voters(names...)
			if before {
				trimLogsPast(t, leader.Status().LastIndex, leader)
			}
			away.Start()
			waitForSnapshot(t, away, 0)
			away.Voters(names...)
			away.Restart()
			away.Voters(names...)
			w.verify(c, away)
		})
	}
}

// A node that was removed while it was away finds that out, though the log that says so is gone.
func TestRemovedWhileAway(t *testing.T) { testutil.Bubble(t, testRemovedWhileAway) }

func testRemovedWhileAway(t *testing.T) {
	_, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	w := startWorkload(t, leader)
	away.Stop()
	// It is refused while the other follower is slow to answer.
	testcluster.Eventually(t, func() error { return leader.RemoveNode(ctxFor(t, requestTimeout), away.Config.Name) })
	trimLogsPast(t, leader.Status().LastIndex, leader, stays)
	w.end()
	away.Start()
	<-away.Done()
	if err := away.Err(); !errors.Is(err, raftstore.ErrRemoved) {
		t.Fatalf("a removed node says %v", err)
	}
}

// A new node is started again while it is sent the snapshot, which does not have it among the members yet, and the
// leader changes. It becomes a voter all the same.
func TestJoinerIsStartedAgain(t *testing.T) { testutil.Bubble(t, testJoinerIsStartedAgain) }

func testJoinerIsStartedAgain(t *testing.T) {
	c, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	addBulk(t, leader, 1<<20)
	w := startWorkload(t, stays)
	trimLogsPast(t, leader.Status().LastIndex, leader, stays, away)
	n4 := c.Add("n4", func(cfg *raftstore.Config) {
		cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{leader.Config.Peer, stays.Config.Peer}
	})
	startWithPausedSnapshot(t, n4, 100_000)
	n4.Stop()
	hold := startWithPausedSnapshot(t, n4, 300_000)
	leader.Isolate()
	hold.Release()
	waitForSnapshot(t, n4, 0)
	leader.Heal()
	n4.Voters("n1", "n2", "n3", "n4")
	w.verify(c, n4)
}
