package main

import (
	"bytes"
	"io"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestNoLeaderIsPrintedFirst checks that the output of "members" and "status" starts with an explanation when the
// cluster has no leader.
func TestNoLeaderIsPrintedFirst(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		lost := followerStatus
		lost.Role, lost.Leader, lost.LeaderAt = raftstore.RoleCandidate, "", ""
		node := &fakeNode{status: lost, members: []raftstore.Member{
			{Name: "n1", Address: "10.0.0.1:7001", Voter: true, Role: raftstore.RoleUnreachable, Error: "refused"},
			{Name: "n2", Address: "10.0.0.2:7001", Voter: true, Role: raftstore.RoleCandidate},
		}}
		serve(t, node)
		testutil.Golden(t, "members-leaderless.golden", mustRun(t, "members"))
		testutil.Golden(t, "status-leaderless.golden", mustRun(t, "status"))

		node.status = raftstore.Status{Node: "n1", Role: raftstore.RoleJoining, Reason: "waiting for n2 (refused)"}
		node.members = nil
		testutil.Golden(t, "members-joining.golden", mustRun(t, "members"))
		testutil.Golden(t, "status-joining.golden", mustRun(t, "status"))
	})
}

// TestNoLeader checks that a membership change in a cluster without a leader first prints a notice that it is waiting,
// and then fails with an error that names the unreachable voters.
func TestNoLeader(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		node := &fakeNode{
			status: raftstore.Status{Node: "n1", Role: raftstore.RoleCandidate},
			members: []raftstore.Member{
				{Name: "n1", Voter: true, Role: raftstore.RoleCandidate},
				{Name: "n2", Voter: true, Role: raftstore.RoleUnreachable, Error: "connection refused"},
			},
		}
		serve(t, node)
		const why = "1 of 2 voters responds (n1), but a quorum is 2; no response from n2" + recoveryHint + "\n"
		for _, change := range [][]string{{"leave"}, {"remove", "n2"}, {"transfer"}, {"transfer", "n2"}} {
			node.noLeader, node.lastCall = true, ""
			var notes bytes.Buffer
			err := run(t.Context(), change, io.Discard, &notes)
			if got, want := notes.String(), "dc_admin: waiting for the cluster to have a leader: "+why; got != want ||
				node.lastCall == "" {
				t.Errorf("%s: got call %q, printed\n%s, want\n%s", change, node.lastCall, got, want)
			}
			want := "dc_admin: the cluster has no leader: " + why +
				"Changes need a leader, and electing one needs a majority of the voters. Start the voters that are " +
				"down, or check the network between them.\n"
			if got := errorOutput(t, err); got != want {
				t.Errorf("%s: got\n%s, want\n%s", change, got, want)
			}
		}
		node.status.Role, node.noLeader = raftstore.RoleFollower, false
		var notes bytes.Buffer
		if err := run(t.Context(), []string{"leave"}, io.Discard, &notes); err != nil || notes.Len() > 0 {
			t.Errorf("with a leader: %v, printed %s", err, notes.String())
		}
	})
}

// recoveryHint ends the description of a lost quorum.
const recoveryHint = `; if the missing voters are permanently lost, see "dc_admin help recover"`
