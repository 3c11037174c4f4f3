package raftstore_test

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestInterruptedSnapshot checks that a follower catches up after its snapshot transfer is interrupted twice: first by
// stopping the follower, and then by isolating the leader. The next leader must send its own snapshot.
func TestInterruptedSnapshot(t *testing.T) { testutil.Bubble(t, testInterruptedSnapshot) }

func testInterruptedSnapshot(t *testing.T) {
	c, leader, stays, away := startSnapshotCluster(t, raftstore.LogWAL)
	addBulk(t, leader, 1<<20)
	w := startWorkload(t, stays)
	away.Stop()
	trimLogsPast(t, leader.Status().LastIndex, leader, stays)

	startWithPausedSnapshot(t, away, 100_000)
	away.Stop()

	hold := startWithPausedSnapshot(t, away, 300_000)
	leader.Isolate()
	hold.Release()
	// The remaining follower must become the leader and send its own snapshot to the lagging node. To win the election,
	// it needs the lagging node's vote.
	waitForSnapshot(t, away, 0)
	w.waitForAcks(50)
	leader.Heal()
	w.verify(c, away)
	away.Restart()
	wantSameState(t, c)
}
