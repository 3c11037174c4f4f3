package raftstore_test

import (
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A snapshot is broken off in the middle, once because the follower is started again, and once because the leader is
// cut off. The next leader sends its own.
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
	// The other two are a majority, and one of them has next to nothing.
	waitForSnapshot(t, away, 0)
	w.waitForAcks(50)
	leader.Heal()
	w.verify(c, away)
	away.Restart()
	wantSameState(t, c)
}
