package raftstore_test

import (
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// startSnapshotCluster starts a cluster of a leader, a follower that stays, and one that is to be away, whose log is of the kind.
// The others' are not: raft-wal gives entries that were deleted as long as others in their file were not, so that what
// is away for a short while needs no snapshot.
func startSnapshotCluster(t *testing.T, kind raftstore.LogKind, change ...func(*raftstore.Config)) (c *testcluster.Cluster,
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

// A follower is away again and again, stopped or cut off, each time for longer than the others' logs reach, while they
// are written to.
func TestAwayLongerThanTheLog(t *testing.T) { forEachLogKind(t, testAwayLongerThanTheLog) }

func testAwayLongerThanTheLog(t *testing.T, kind raftstore.LogKind) {
	c, leader, stays, away := startSnapshotCluster(t, kind)
	w := startWorkload(t, leader, stays)
	received := uint64(0) // state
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

// A leader sends a snapshot while it is written to, and takes snapshots, and rewrites its files.
func TestLeaderIsBusyWhileItSends(t *testing.T) { testutil.Bubble(t, testLeaderIsBusyWhileItSends) }

func testLeaderIsBusyWhileItSends(t *testing.T) {
	c, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	addBulk(t, leader, 1<<20)
	w := startWorkload(t, leader, stays)
	away.Stop()
	trimLogsPast(t, leader.Status().LastIndex, leader, stays)
	hold := startWithPausedSnapshot(t, away, 100_000)
	var gone uint64 // with the first of these snapshots the log that follows on the one that is being sent
	for range 3 {
		w.waitForAcks(100)
		gone = leader.Status().LastIndex
		trimLogsPast(t, gone, leader, stays) // also of the one that may lead by then
	}
	if _, err := leader.Compact(ctxFor(t, requestTimeout)); err != nil {
		t.Fatal(err)
	}
	w.waitForAcks(100)
	hold.Release()
	waitForSnapshot(t, away, gone) // the next one
	waitForCatchUp(t, away, leader)
	w.verify(c, away)
	away.Restart()
	wantSameState(t, c)
}

// Leadership is not handed to a node that is being sent a snapshot: until it has all of it, nobody could write.
func TestTransferToReceiver(t *testing.T) { testutil.Bubble(t, testTransferToReceiver) }

func testTransferToReceiver(t *testing.T) {
	_, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	away.Stop()
	left := leader.Status().LastIndex
	addBulk(t, leader, 1<<20)
	trimLogsPast(t, left, leader)
	hold := startWithPausedSnapshot(t, away, 100_000)
	if err := leader.Transfer(ctxFor(t, 3*time.Second), away.Config.Name); err == nil {
		t.Error("a node that has half of a snapshot leads")
	}
	add(t, leader.Store, 2)
	wantSession(t, stays.Store, 2)
	hold.Release()
	testutil.Until(t, func() error { // it is refused while a disk is slow
		return leader.Transfer(ctxFor(t, requestTimeout), away.Config.Name)
	})
	wantSession(t, away.Store, 2)
}
