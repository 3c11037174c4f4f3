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

// TestNodeStaysReadyAfterCheckReady checks that a background check that began during a partition does not overrule a
// later CheckReady. The partitions have different lengths, so that some end just before the background check times out.
func TestNodeStaysReadyAfterCheckReady(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		const step = 20 * time.Millisecond
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.Heartbeat = 10 * time.Second })
		c.Agree()
		follower := c.Followers()[0]
		for length := 2 * time.Second; length < 3*time.Second; length += step {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + step))) // Checks run every second.
			follower.Isolate()
			synctest.Sleep(length)
			follower.Heal()
			testutil.OK(t, follower.CheckReady(rafttest.Ctx(t)))
			for range 20 {
				if err := follower.Ready(); err != nil {
					t.Fatalf("after a partition of %v, CheckReady has passed, but Ready returns: %v", length, err)
				}
				synctest.Sleep(step)
			}
		}
	})
}
