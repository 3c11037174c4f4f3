package divergence_test

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/wire"
)

// TestMemberReportsThatItReads checks that a member without live items tells the coordinator whether it has reached the
// verification's marker.
func TestMemberReportsThatItReads(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 2)
		leader, follower := testhook.Of(c.Leader().Store), testhook.Of(c.Followers()[0].Store)
		member, _ := leader.Replica.Raft.Member(follower.Replica.ID)
		marker := []byte("marker, 16 bytes")
		hasStarted := func(request string) bool {
			var response struct{ Audit struct{ Started bool } }
			testutil.OK(t, leader.Peers.Call(rafttest.Ctx(t), leader.Replica.Raft.Peer(member), peerrpc.OpCompare,
				map[string][]byte{request: marker}, &response))
			return response.Audit.Started
		}
		if hasStarted("begin") {
			t.Error("the member claims to read its state file before it has applied the marker")
		}
		if err := c.Leader().Remove(rafttest.Ctx(t), marker); !errors.Is(err, wire.NotOK) {
			t.Fatalf("committing the marker: %v", err)
		}
		testutil.Eventually(t, "the member reads its state file", func() bool { return hasStarted("poll") })
	})
}
