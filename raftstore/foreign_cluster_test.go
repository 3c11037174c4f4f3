package raftstore_test

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// estranged starts a node again with an empty directory and without its cluster: it is of another one then, at the same
// address and under the same name.
func restartAsStandalone(n *testcluster.Node, change ...func(*raftstore.Config)) {
	n.Stop()
	if err := os.RemoveAll(n.Config.Dir); err != nil {
		panic(err)
	}
	n.Config.Cluster, n.Config.Join = nil, nil
	for _, f := range change {
		f(&n.Config)
	}
	n.Start()
}

// A node without a leader asks the others whether it is still a member. What the leader of another cluster thinks of
// that counts for nothing, although a member was at its address before.
func TestAnotherClusterDoesNotRemoveMembers(t *testing.T) {
	testutil.Bubble(t, testAnotherClusterDoesNotRemoveMembers)
}

func testAnotherClusterDoesNotRemoveMembers(t *testing.T) {
	c := testcluster.Start(t, 3)
	nodes := c.Running()
	lost, other, last := nodes[0], nodes[1], nodes[2]
	add(t, last.Store, 1)
	c.Agree()
	was := lost.ID()
	other.Stop()
	said := new(testutil.Buffer)
	restartAsStandalone(lost, func(cfg *raftstore.Config) { cfg.Logger = slog.New(slog.NewTextHandler(said, nil)) })
	if lost.ID() == was {
		t.Fatal("the new server has the old one's ID")
	}
	testutil.Eventually(t, "somebody has asked the new server", func() bool {
		return last.Err() != nil || strings.Contains(said.String(), "for another node was turned away")
	})
	if err := last.Err(); err != nil {
		t.Fatalf("on another cluster's word: %v", err)
	}
	other.Start()
	wantSession(t, last.Store, 1)
}

// A node may take another cluster's leader for its own, for as long as it has not heard otherwise.
func TestForeignLeaderRefusesForwardedRequests(t *testing.T) {
	testutil.Bubble(t, testForeignLeaderRefusesForwardedRequests)
}

func testForeignLeaderRefusesForwardedRequests(t *testing.T) {
	c := testcluster.New(t)
	ours, theirs := startNode(t, c, "n1"), startNode(t, c, "n2")
	for _, n := range []*testcluster.Node{ours, theirs} {
		testcluster.Eventually(t, func() error { return checkAnyLeads(n) })
	}
	add(t, theirs.Store, 1)
	ctx, there := ctxFor(t, requestTimeout), theirs.Config.Peer
	if err := ours.AddAt(ctx, there, id(2), data(2)); !errors.Is(err, raftstore.ErrRetry) {
		t.Errorf("add: %v", err)
	}
	wantNoSession(t, theirs.Store, 2)
	if _, err := ours.GetAt(ctx, there, id(1)); !errors.Is(err, raftstore.ErrRetry) {
		t.Errorf("get: %v", err)
	}
	if _, err := ours.ReadIndexAt(ctx, there); !errors.Is(err, raftstore.ErrRetry) {
		t.Errorf("read index: %v", err)
	}
	if _, err := theirs.GetAt(ctx, there, id(1)); err != nil { // its own leader, over the same way
		t.Errorf("get of its own: %v", err)
	}
}

// A voter that lost its files, and was started without its cluster, is another node, whatever its name and term: a
// leader that was deposed by the vote of the old one may not take the new one's word for it that nobody was elected.
func TestAnotherNodeInAVotersPlace(t *testing.T) {
	testutil.Bubble(t, testAnotherNodeInAVotersPlace)
}

func testAnotherNodeInAVotersPlace(t *testing.T) {
	c, l := testcluster.New(t), newLinks()
	slow := func(cfg *raftstore.Config) { cfg.Heartbeat = 10 * time.Second } // nothing happens by itself
	blind := func(cfg *raftstore.Config) { cfg.Heartbeat = requestTimeout }
	old := startNode(t, c, "n1", l.install, blind)
	join := func(cfg *raftstore.Config) { cfg.Join = []string{old.Config.Peer} }
	next, voter := startNode(t, c, "n2", l.install, slow, join), startNode(t, c, "n3", l.install, slow, join)
	old.Voters("n1", "n2", "n3")
	add(t, old.Store, 1)
	c.Agree()
	l.depose("n1")
	testcluster.Eventually(t, func() error { return checkAnyLeads(next, voter) })
	makeLeader(t, next)
	testutil.OK(t, next.Remove(ctxFor(t, requestTimeout), id(1)))
	restartAsStandalone(voter)
	testcluster.Eventually(t, func() error { return checkAnyLeads(voter) })
	if was, is := old.Status(), voter.Status(); was.Role != raftstore.RoleLeader || was.Term != is.Term {
		t.Fatalf("nothing is tested: n1 is a %s of term %d, and the new n3 is in %d", was.Role, was.Term, is.Term)
	}
	if err := old.Have(ctxFor(t, time.Second), id(1)); err != wire.Disconnected {
		t.Errorf("a session that was removed: %v", err)
	}
}
