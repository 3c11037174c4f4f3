package raftstore_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// gone waits until session i is not there.
func gone(t *testing.T, s *raftstore.Store, i int) {
	t.Helper()
	testutil.Eventually(t, "the session is gone", func() bool {
		return s.Have(ctxFor(t, patience), id(i)) == wire.NotOK
	})
}

// expires makes sure that a session of a moment comes to its end.
func expires(t *testing.T, s *raftstore.Store, i int) {
	t.Helper()
	testutil.OK(t, s.Add(ctxFor(t, patience), id(i), data(i), 100*time.Millisecond))
	gone(t, s, i)
}

// The log's time goes on after a leader's clock was ahead and has gone back, also with another leader, and when all
// have started again.
func TestTimeGoesOnWhenAClockWentBack(t *testing.T) {
	testutil.Bubble(t, testTimeGoesOnWhenAClockWentBack)
}

func testTimeGoesOnWhenAClockWentBack(t *testing.T) {
	c := testcluster.Start(t, 3)
	add(t, c.Leader().Store, 1)
	raftstore.JumpAhead(t, c.Leader().Store, 30*time.Minute)
	expires(t, c.Leader().Store, 2)
	for _, n := range c.Followers() {
		testutil.Eventually(t, "it sees the leader's stamps", func() bool { return raftstore.KnowsTheTime(n.Store) })
	}
	old := c.Leader()
	testutil.OK(t, old.Transfer(ctxFor(t, patience), ""))
	expires(t, old.Store, 3)
	c.Stop()
	c.Start()
	expires(t, old.Store, 4)
	found(t, old.Store, 1)
	c.Agree()
}

// Sessions expire after a leader that has given the last stamp of all, and where all start again.
func TestTimeGoesOnAfterTheLastStamp(t *testing.T) {
	testutil.Bubble(t, testTimeGoesOnAfterTheLastStamp)
}

func testTimeGoesOnAfterTheLastStamp(t *testing.T) {
	c := testcluster.Start(t, 3)
	leader := c.Leader()
	raftstore.Stamp(t, leader.Store, entry.LastStamp)
	expires(t, leader.Store, 1)
	testutil.OK(t, leader.Transfer(ctxFor(t, patience), ""))
	c.Stop()
	c.Start()
	add(t, leader.Store, 2)
	expires(t, leader.Store, 3)
	gone(t, leader.Store, 1)
	found(t, leader.Store, 2)
	c.Agree()
	before := raftstore.LastStamp(leader.Store)
	expires(t, leader.Store, 4)
	testutil.Eventually(t, "the log's time goes on", func() bool {
		return raftstore.LastStamp(leader.Store).After(before)
	})
}

// While the log's time is ahead of the clocks, the log is told of it now and then: when all nodes start again, nothing
// else remembers.
func TestTimeAheadIsInTheLog(t *testing.T) { testutil.Bubble(t, testTimeAheadIsInTheLog) }

func testTimeAheadIsInTheLog(t *testing.T) {
	n := testcluster.New(t).Add("n1", func(*raftstore.Config) {})
	n.Start()
	add(t, n.Store, 1)
	raftstore.Idle(n.Store, 2*time.Minute)
	testutil.Eventually(t, "the log has the time", func() bool {
		return time.Until(raftstore.LastStamp(n.Store)) > time.Minute
	})
}

// timed starts three nodes with clocks of their own.
func timed(t *testing.T) (*testcluster.Cluster, map[string]*raftstore.WallClock) {
	t.Helper()
	clocks := map[string]*raftstore.WallClock{"n1": {}, "n2": {}, "n3": {}}
	return testcluster.Start(t, 3, func(cfg *raftstore.Config) { clocks[cfg.Name].Of(cfg) }), clocks
}

// says waits until a node says of the clocks what is wanted.
func says(t *testing.T, n *testcluster.Node, want string) {
	t.Helper()
	testcluster.Eventually(t, func() error {
		if got := n.Status().Clocks; got != want {
			return fmt.Errorf("%s says %q of the clocks, want %q", n.Config.Name, got, want)
		}
		return nil
	})
}

// onTime checks that a node's time is not ahead, and waits until it is not behind. After a start it may be behind until
// the leader has read the other clocks.
func onTime(t *testing.T, n *testcluster.Node) {
	t.Helper()
	testutil.Until(t, func() error {
		behind := time.Since(n.LogTime())
		if behind < -time.Minute {
			t.Fatalf("the time of %s is ahead by %v", n.Config.Name, -behind)
		}
		if behind > time.Minute {
			return fmt.Errorf("the time of %s is behind by %v", n.Config.Name, behind)
		}
		return nil
	})
}

// One clock of three that is an hour ahead or behind changes nothing, whoever leads, and all name the node.
func TestOneClockIsWrong(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		off  time.Duration
		says string
	}{
		"ahead":  {time.Hour, " is 1h0m0s ahead"},
		"behind": {-time.Hour, " is 1h0m0s behind"},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			cluster, clocks := timed(t)
			leader := cluster.Leader()
			testutil.OK(t, leader.Add(ctxFor(t, patience), id(1), data(1), 30*time.Minute))
			off := leader.Config.Name
			clocks[off].Set(c.off)
			for _, n := range cluster.Running() {
				says(t, n, off+c.says)
			}
			expires(t, leader.Store, 2)
			lead(t, cluster.Others(leader)[0])
			expires(t, leader.Store, 3)
			lead(t, leader)
			expires(t, leader.Store, 4)
			for _, n := range cluster.Running() {
				found(t, n.Store, 1)
				onTime(t, n)
			}
			for _, o := range leader.Metrics().Clocks {
				if is := o.Offset.Round(time.Minute); o.Node == off && is != c.off || o.Node != off && is != 0 {
					t.Errorf("%s is said to be %v ahead", o.Node, o.Offset)
				}
			}
			clocks[off].Set(0)
			for _, n := range cluster.Running() {
				says(t, n, "")
			}
		})
	}
}

// A cluster that begins with one wrong clock, and starts again with it, goes by the others'.
func TestWrongClockFromTheBeginning(t *testing.T) {
	testutil.Bubble(t, testWrongClockFromTheBeginning)
}

func testWrongClockFromTheBeginning(t *testing.T) {
	for _, off := range []time.Duration{-time.Hour, time.Hour} {
		wrong := new(raftstore.WallClock)
		wrong.Set(off)
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
			if cfg.Name == "n1" {
				wrong.Of(cfg)
			}
		})
		n1 := c.Nodes["n1"]
		lead(t, n1)
		add(t, n1.Store, 1)
		c.Stop()
		c.Start()
		lead(t, n1)
		found(t, n1.Store, 1)
		for _, n := range c.Running() {
			testcluster.Eventually(t, func() error { return n.Have(ctxFor(t, patience), id(1)) })
			onTime(t, n)
		}
	}
}

// Where two of three clocks agree that time has gone forward, it has. So it is on a node that stands alone.
func TestTimeFollowsTheClocks(t *testing.T) { testutil.Bubble(t, testTimeFollowsTheClocks) }

func testTimeFollowsTheClocks(t *testing.T) {
	c, clocks := timed(t)
	add(t, c.Leader().Store, 1)
	for _, name := range []string{"n1", "n2"} {
		clocks[name].Set(2 * time.Hour)
	}
	for _, n := range c.Running() {
		gone(t, n.Store, 1)
	}

	clock := new(raftstore.WallClock)
	lone := testcluster.New(t).Add("lone", clock.Of)
	lone.Start()
	add(t, lone.Store, 1)
	clock.Set(2 * time.Hour)
	gone(t, lone.Store, 1)
	clock.Set(0)
	expires(t, lone.Store, 2)
}
