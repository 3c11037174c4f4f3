package raftstore_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/recorded"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

func putMixed(t *testing.T, n *testcluster.Node, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		record := wire.Record{Value: rafttest.MixedValue(i)}
		_, err := n.Put(rafttest.Ctx(t), fmt.Append(nil, i), record, wire.Condition{})
		testutil.OK(t, err)
	}
}

// wantMixed checks that all nodes have the same state, which holds the given number of records of putMixed.
func wantMixed(t *testing.T, c *testcluster.Cluster, records int) {
	t.Helper()
	rafttest.WantSameState(t, c)
	leader := c.Leader()
	rafttest.WantVerdicts(t, leader, "ok ok ok")
	for i := range records {
		r, err := leader.Load(rafttest.Ctx(t), fmt.Append(nil, i), true)
		if err != nil || !bytes.Equal(r.Value, rafttest.MixedValue(i)) {
			t.Fatalf("record %d has %d bytes: %v", i, len(r.Value), err)
		}
	}
}

// startInOldLayout starts a recorded cluster of the last release that kept large values in the leaves of its state
// file, and waits until the level has risen.
func startInOldLayout(t *testing.T, archive string, change func(*raftstore.Config)) *testcluster.Cluster {
	t.Helper()
	c := testcluster.New(t)
	c.AddRecorded(recorded.Release(t, "0.13.0", archive), change)
	c.Start()
	c.Newest()
	return c
}

// TestSnapshotWithBothLayouts sends a follower a state file that has large values in both layouts.
func TestSnapshotWithBothLayouts(t *testing.T) {
	testutil.Large(t)
	for _, archive := range []string{"three-plain", "three-sealed"} {
		testutil.RunBubble(t, archive, func(t *testing.T) {
			c := startInOldLayout(t, archive, func(*raftstore.Config) {})
			// Only n2 has the WAL backend. As the leader, it could still send the trimmed entries of its last segment.
			away := c.Nodes["n2"]
			away.Stop()
			behind := c.Leader().Status().LastIndex
			putMixed(t, c.Leader(), 0, 60)
			rafttest.TrimLogsPast(t, behind, c.Running()...)
			away.Start()
			rafttest.WaitForSnapshot(t, away, behind)
			wantMixed(t, c, 60)

			_, err := away.Compact(rafttest.Ctx(t)) // Now only this node has all values in the new layout.
			testutil.OK(t, err)
			away.Restart()
			wantMixed(t, c, 60)
		})
	}
}

// TestLevelRisesDuringASnapshot raises the level while a follower receives a snapshot of the previous level, and stops
// the other follower meanwhile.
func TestLevelRisesDuringASnapshot(t *testing.T) {
	testutil.LargeButRaced(t)
	rafttest.PlainAndSealed(t, func(t *testing.T, change func(*raftstore.Config)) {
		c := testcluster.Start(t, 3, change, func(cfg *raftstore.Config) { cfg.HoldLevel = cfg.Name == "n1" })
		holder, away := c.Nodes["n1"], c.Nodes["n3"]
		away.Stop()
		behind := c.Leader().Status().LastIndex
		putMixed(t, c.Leader(), 0, 60)
		rafttest.TrimLogsPast(t, behind, c.Running()...)
		holder.Config.HoldLevel = false
		holder.Restart()
		leader := c.Leader()
		other := c.Others(leader)[0]

		transfer := rafttest.StartWithPausedSnapshot(t, away, 100_000)
		testutil.Eventually(t, "the level has risen", func() bool { return leader.Status().Level == level.Newest })
		putMixed(t, leader, 30, 90)
		other.Stop()
		transfer.Release()
		rafttest.WaitForSnapshot(t, away, behind)
		other.Start()
		wantMixed(t, c, 90)
	})
}

// TestResealingChangesTheLayout encrypts records that were stored in the older layout, and then replaces the key ring.
func TestResealingChangesTheLayout(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		// Let the recorded sessions expire, because only records are encrypted again.
		synctest.Sleep(time.Until(recorded.Time.Add(wire.MaxTimeout + time.Hour)))
		keys := rafttest.NewKeyring(t, time.Hour)
		c := startInOldLayout(t, "three-plain", keys.Install)
		for rings := 1; rings <= 2; rings++ {
			newest := rafttest.RingIDs(t, keys.Path)[rings-1]
			testutil.Eventually(t, "all records have the newest key ring", func() bool {
				st := c.Leader().Status()
				return st.SealsWith == newest && st.OlderRecords+st.Plain == 0
			})
			rafttest.WantSameState(t, c)
			rafttest.WantVerdicts(t, c.Leader(), "ok ok ok")
			_, err := offline.AddSealRing(keys.Path, time.Hour)
			testutil.OK(t, err)
			for _, n := range c.Running() {
				rafttest.ReloadSealKey(t, n, keys.Path)
			}
		}
	})
}
