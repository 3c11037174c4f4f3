package raftstore_test

import (
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// startSnapshotCluster starts three nodes. It returns the leader, a follower that stays up, and a follower "away" that
// the test will stop or isolate.
//
// Only "away" uses the Raft log backend given by kind. If the other nodes used the WAL backend, they could still send
// recently trimmed entries, and "away" would not need a snapshot.
func startSnapshotCluster(t *testing.T, kind raftstore.LogKind,
	change ...func(*raftstore.Config)) (c *testcluster.Cluster,
	leader, stays, away *testcluster.Node) {
	t.Helper()
	c = testcluster.Start(t, 3, change...)
	leader = c.Leader()
	stays, away = c.Others(leader)[0], c.Others(leader)[1]
	if kind != away.Config.RaftLog {
		away.Stop()
		if _, err := raftstore.ConvertLog(context.Background(), away.Config.Dir, kind); err != nil {
			t.Fatal(err)
		}
		away.Config.RaftLog = kind
		away.Start()
	}
	return c, leader, stays, away
}

// TestAwayLongerThanTheLog checks that a follower catches up from a snapshot after the other nodes have trimmed the log
// entries that it missed. The test repeatedly stops or isolates the follower under write load.
func TestAwayLongerThanTheLog(t *testing.T) { forEachLogKind(t, testAwayLongerThanTheLog) }

func testAwayLongerThanTheLog(t *testing.T, kind raftstore.LogKind) {
	c, leader, stays, away := startSnapshotCluster(t, kind)
	w := startWorkload(t, leader, stays)
	received := uint64(0) // the applied index of the last snapshot that the follower received
	for round := range 3 {
		leave, back := away.Stop, away.Start
		if round == 1 {
			leave, back = away.Isolate, away.Heal
		}
		w.waitForAcks(50)
		leave()
		trimLogsPast(t, leader.Status().LastIndex, leader, stays)
		back()
		received = waitForSnapshot(t, away, received)
		waitForCatchUp(t, away, leader)
	}
	w.verify(c, away)
}

// TestLeaderIsBusyWhileItSends checks that a follower catches up although the leader accepts writes, takes further
// snapshots and compacts its files while it sends the follower a snapshot.
func TestLeaderIsBusyWhileItSends(t *testing.T) { testutil.Bubble(t, testLeaderIsBusyWhileItSends) }

func testLeaderIsBusyWhileItSends(t *testing.T) {
	c, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	addBulk(t, leader, 1<<20)
	w := startWorkload(t, leader, stays)
	away.Stop()
	trimLogsPast(t, leader.Status().LastIndex, leader, stays)
	hold := startWithPausedSnapshot(t, away, 100_000)
	var gone uint64 // the index up to which the other nodes have trimmed their logs
	for range 3 {
		w.waitForAcks(100)
		gone = leader.Status().LastIndex
		trimLogsPast(t, gone, leader, stays) // also trim the other follower's log, in case it has become the leader
	}
	if _, err := leader.Compact(ctxFor(t, requestTimeout)); err != nil {
		t.Fatal(err)
	}
	w.waitForAcks(100)
	hold.Release()
	waitForSnapshot(t, away, gone) // the first snapshot is outdated by now, so wait for a second one
	waitForCatchUp(t, away, leader)
	w.verify(c, away)
	away.Restart()
	wantSameState(t, c)
}

// TestTransferToReceiver checks that leadership is not transferred to a node that is receiving a snapshot, because the
// cluster could not accept writes until the snapshot was complete.
func TestTransferToReceiver(t *testing.T) { testutil.Bubble(t, testTransferToReceiver) }

func testTransferToReceiver(t *testing.T) {
	_, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	away.Stop()
	left := leader.Status().LastIndex
	addBulk(t, leader, 1<<20)
	trimLogsPast(t, left, leader)
	hold := startWithPausedSnapshot(t, away, 100_000)
	if err := leader.Transfer(ctxFor(t, 3*time.Second), away.Config.Name); err == nil {
		t.Error("leadership was transferred to a node that is receiving a snapshot")
	}
	add(t, leader.Store, 2)
	wantSession(t, stays.Store, 2)
	hold.Release()
	testutil.Until(t, func() error { // retry, because Transfer is refused while a disk is slow
		return leader.Transfer(ctxFor(t, requestTimeout), away.Config.Name)
	})
	wantSession(t, away.Store, 2)
}
