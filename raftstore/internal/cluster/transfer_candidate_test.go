package cluster_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// TestTransferAfterContestedElection checks leadership transfers while the loser of an election is still a candidate.
func TestTransferAfterContestedElection(t *testing.T) {
	testutil.RunBubble(t, "to the loser", func(t *testing.T) {
		winner, loser := holdContestedElection(t)
		// The deadline leaves no time for an attempt that fails, during which all writes would wait.
		ctx, cancel := context.WithTimeout(t.Context(), 3*winner.Config.Heartbeat)
		defer cancel()
		testutil.OK(t, winner.Transfer(ctx, loser.Config.Name))
		testutil.OK(t, rafttest.CheckAnyLeads(loser))
	})
	testutil.RunBubble(t, "to any voter", func(t *testing.T) {
		winner, loser := holdContestedElection(t)
		testutil.OK(t, winner.Stepdown(rafttest.Ctx(t)))
		synctest.Wait()
		if rafttest.CheckAnyLeads(winner, loser) == nil {
			t.Error("the leader did not choose the voter that could take over at once")
		}
	})
}

// holdContestedElection starts a cluster of three nodes, two of which then run for election in the same term.
func holdContestedElection(t *testing.T) (winner, loser *testcluster.Node) {
	c := testcluster.Start(t, 3)
	rafttest.MakeLeader(t, c.Nodes["n3"])
	c.Newest()
	// n3 votes only for a node that has its whole log, so none of its entries may still be in flight.
	c.Leader()
	c.Agree()
	synctest.Wait()
	winner, loser = c.Nodes["n2"], c.Nodes["n1"]
	loser.Isolate()
	testutil.OK(t, rafttest.TakeOver(loser.Store))
	testutil.OK(t, rafttest.TakeOver(winner.Store))
	synctest.Wait()
	loser.Heal()
	<-time.After(loser.Config.Heartbeat / 2) // The nodes reconnect, and the election does not time out yet.
	c.Agree()
	if got := loser.Status(); got.Role != raftstore.RoleCandidate || got.Leader != winner.Config.Name {
		t.Fatalf("the loser is a %s with the leader %q", got.Role, got.Leader)
	}
	return winner, loser
}
