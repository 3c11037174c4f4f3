package rafttest

import (
	"context"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Promise asks the new node s to promise that it will join only the cluster that the server with the ID founder
// bootstraps. It reports whether s made the promise.
func Promise(ctx context.Context, s *raftstore.Store, founder string) (bool, error) {
	said, err := testhook.Of(s).Member.HandleRequest(ctx, "", peerrpc.OpHello, nil)
	if err != nil {
		return false, err
	}
	answer, err := handleMemberRequest(ctx, s, serverid.ID(founder), peerrpc.OpBootstrap,
		map[string]string{"id": founder,
			"founding": said.(probe.Hello).ClusterListHash})
	return answer.Member, err
}

// MustPromise makes the new node n promise to join only the cluster that the server with the ID founder bootstraps.
func MustPromise(t *testing.T, n *testcluster.Node, founder string) {
	t.Helper()
	if ok, err := Promise(t.Context(), n.Store, founder); err != nil || !ok {
		t.Fatalf("the promise of %s to %s: %v, %v", n.Config.Name, founder, ok, err)
	}
}

// Vote makes the new node n grant its Raft vote for term 2 to the named candidate.
func Vote(t *testing.T, n *testcluster.Node, candidate string) {
	t.Helper()
	from := newForger(t, string(serverid.New(candidate, "00000001")), unusedAddress, n)
	req := raft.RequestVoteRequest{RPCHeader: from.Header(), Term: 2, LastLogIndex: 1, LastLogTerm: 1}
	var response raft.RequestVoteResponse
	err := from.RequestVote(raft.ServerID(ID(n.Store)), raft.ServerAddress(n.Config.Peer), &req, &response)
	if err != nil || !response.Granted {
		t.Fatalf("no vote for %s: %+v, %v", candidate, response, err)
	}
}

// Bootstrap makes the new node s write the first log entry of a cluster whose voters are s and the given server IDs.
func Bootstrap(s *raftstore.Store, others ...string) error {
	n := testhook.Of(s).Replica
	if err := testhook.Of(s).Dir.Change(func(id *datadir.Identity) { id.Founder = n.ID }); err != nil {
		return err
	}
	voters := []raftnode.Member{{ID: n.ID, Address: configOf(s).Advertise}}
	for _, id := range others {
		voters = append(voters, raftnode.Member{ID: serverid.ID(id), Address: id})
	}
	return n.Raft.Bootstrap(voters)
}
