package raftnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// TestFollowerUsesKeptLog checks that a follower needs no snapshot if the leader has kept its log for that follower.
func TestFollowerUsesKeptLog(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.LogBytes, cfg.BatchBytes = 256<<10, 64<<10 })
		leader, away := c.Leader(), c.Followers()[0]
		rafttest.AddBulk(t, leader, 2<<20)
		synctest.Sleep(time.Second) // The leader flushes, and its state file grows.
		_, err := leader.FlushSessions(t.Context())
		testutil.OK(t, err)
		c.Agree()
		away.Stop()
		// A follower with a slow disk may have needed a snapshot during AddBulk, while the state file was still small.
		received := rafttest.ReceivedIndex(t, away.Config.Dir)
		for range 32 {
			_, err := leader.Put(t.Context(), []byte("key"), wire.Record{Value: make([]byte, 32<<10)}, wire.Condition{})
			testutil.OK(t, err)
			synctest.Sleep(125 * time.Millisecond)
		}
		away.Start()
		rafttest.WaitForCatchUp(t, away, leader)
		if rafttest.ReceivedIndex(t, away.Config.Dir) > received {
			t.Error("the follower was sent a snapshot")
		}
	})
}

// TestManyEntriesForFollower checks that the leader keeps more than the usual number of entries for a follower, but
// only within the size of its state file and the spare disk space.
func TestManyEntriesForFollower(t *testing.T) {
	testutil.Large(t)
	const rounds, perRound = 9, 9000
	for name, test := range map[string]struct {
		data     int
		free     int64
		keepsAll bool
	}{
		"ample space":      {20 << 20, 10 << 30, true},
		"small state file": {2 << 20, 10 << 30, false},
		"tight disk":       {20 << 20, 256 << 20, false},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			c := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
				cfg.RaftLog, cfg.DiskReserve = raftstore.LogWAL, 64<<20 // No disk is nearly full.
				rafttest.SetDiskSpace(cfg, func() (int64, int64) { return test.free, 20 << 30 })
			})
			leader := c.Leader()
			rafttest.AddBulk(t, leader, test.data)
			c.Agree()
			c.Followers()[0].Stop()
			lacks := leader.Status().LastIndex + 1
			for range rounds {
				stamp := uint64(rafttest.LastTimestamp(leader.Store).UnixMilli())
				rafttest.RunConcurrently(100, func(int) {
					for range perRound / 100 {
						rafttest.ProposeTimestamp(t, leader.Store, stamp)
					}
				})
				synctest.Sleep(11 * time.Second) // The leader trims its log.
			}
			if first := leader.Status().LogFirst; (first < lacks) != test.keepsAll {
				t.Errorf("the log begins at %d, and the follower lacks %d", first, lacks)
			}
		})
	}
}
