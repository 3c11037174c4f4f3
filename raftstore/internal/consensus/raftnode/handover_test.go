package raftnode_test

import (
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// TestFormerLeaderMayStartElections checks that a leadership transfer ends. Otherwise later failovers would wait for
// Raft's own timer, which is too random for a test to notice reliably.
func TestFormerLeaderMayStartElections(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		former := testhook.Of(c.Leader().Store).Replica.Raft
		rafttest.MakeLeader(t, c.Followers()[0])
		testutil.Eventually(t, "the transfer ends on the former leader", func() bool { return !former.IsHandingOver() })
	})
}
