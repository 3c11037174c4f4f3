package replica_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func skewOf(n *testcluster.Node) time.Duration {
	return time.Duration(testhook.Of(n.Store).Replica.State.ClockSkew()) * time.Millisecond
}

// waitForSkew waits until all running nodes have recorded about the skew want.
func waitForSkew(t *testing.T, c *testcluster.Cluster, want time.Duration) {
	t.Helper()
	testcluster.Eventually(t, func() error {
		for _, n := range c.Running() {
			if got := skewOf(n); (got - want).Abs() > 100*time.Millisecond {
				return fmt.Errorf("%s has the skew %v, want %v", n.Config.Name, got, want)
			}
		}
		return nil
	})
}

// stepAndCorrect sets all clocks ahead by step, and corrects them once the log time has followed.
func stepAndCorrect(t *testing.T, c *testcluster.Cluster, clocks map[string]*rafttest.WallClock, step time.Duration) {
	t.Helper()
	for _, clock := range clocks {
		clock.Set(step)
	}
	testutil.Eventually(t, "the log time follows the clocks", func() bool {
		return time.Until(rafttest.LogTime(c.Leader().Store)) > step-time.Second
	})
	for _, clock := range clocks {
		clock.Set(0)
	}
}

// storeUntil stores the record key through n, with an exact expiry time that is ttl from now, and returns that time.
func storeUntil(t *testing.T, n *testcluster.Node, key string, ttl time.Duration) (deadline int64) {
	t.Helper()
	deadline = time.Now().Add(ttl).UnixMilli()
	_, err := n.Commit(rafttest.Ctx(t), []wire.Part{{Do: wire.DoStore, Key: []byte(key),
		Record: wire.Record{Timeout: ttl, ExpiresAt: deadline, ExactExpiry: true}}})
	testutil.OK(t, err)
	return deadline
}

// wantDeadline checks that every running node reports the given expiry time of the record key, and the matching TTL.
func wantDeadline(t *testing.T, c *testcluster.Cluster, key string, deadline int64) {
	t.Helper()
	for _, n := range c.Running() {
		records, err := n.Read(rafttest.Ctx(t), []store.Name{{Key: key}}, store.Roots)
		testutil.OK(t, err)
		r, left := records[0], time.Until(time.UnixMilli(deadline))
		if r.ExpiresAt != deadline || (r.Timeout-left).Abs() > time.Second {
			t.Errorf("%s: the expiry time is off by %d ms, and the TTL is %v; want %v", n.Config.Name,
				r.ExpiresAt-deadline, r.Timeout, left)
		}
	}
}

// TestDeadlinesAfterClocksWereAhead checks that deadlines hold, and are read back exactly, after all clocks were ahead.
// The short step is within the tolerance of wire.Record.Expiry, and the long step is not.
func TestDeadlinesAfterClocksWereAhead(t *testing.T) {
	for _, step := range []time.Duration{4 * time.Second, 2 * time.Hour} {
		testutil.RunBubble(t, step.String(), func(t *testing.T) {
			c, clocks := startWithClocks(t)
			stepAndCorrect(t, c, clocks, step)
			waitForSkew(t, c, step)
			for _, n := range c.Running() {
				wantDeadline(t, c, "lock", storeUntil(t, n, "lock", 3*time.Second))
			}

			deadline := storeUntil(t, c.Leader(), "login", time.Hour)
			follower := c.Followers()[0]
			testutil.OK(t, testhook.Of(follower.Store).Replica.State.Flush())
			follower.Restart()
			c.Agree()
			wantDeadline(t, c, "login", deadline)

			var backup bytes.Buffer
			testutil.OK(t, c.Leader().Backup(rafttest.Ctx(t), &backup))
			other := testcluster.Start(t, 1)
			_, err := other.Leader().Restore(rafttest.Ctx(t), bytes.NewReader(backup.Bytes()), false)
			testutil.OK(t, err)
			wantDeadline(t, other, "login", deadline)
		})
	}
}

// TestSkewShrinks checks that the skew follows the wall clocks when they catch up with the log time.
func TestSkewShrinks(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, clocks := startWithClocks(t)
		stepAndCorrect(t, c, clocks, time.Hour)
		waitForSkew(t, c, time.Hour)
		for _, ahead := range []time.Duration{20 * time.Minute, 2 * time.Hour} {
			for _, clock := range clocks {
				clock.Set(ahead)
			}
			waitForSkew(t, c, max(0, time.Hour-ahead))
		}
	})
}

// TestOneSlowClockCausesNoSkew checks that deadlines do not move while the median is the slower of only two clocks.
func TestOneSlowClockCausesNoSkew(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, clocks := startWithClocks(t)
		leader := c.Leader()
		deadline := storeUntil(t, leader, "login", time.Hour)
		clocks[leader.Config.Name].Set(-3 * time.Second)
		c.Followers()[0].Stop()
		testutil.Eventually(t, "the slow clock is the median", func() bool {
			return testhook.Of(leader.Store).Replica.Clock.Behind() < -2*time.Second
		})
		wantDeadline(t, c, "lock", storeUntil(t, leader, "lock", time.Minute))
		wantDeadline(t, c, "login", deadline)
	})
}
