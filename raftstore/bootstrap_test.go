package raftstore_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// listed makes n nodes of one -cluster list without starting them.
func newListedNodes(t *testing.T, n int) (c *testcluster.Cluster, nodes []*testcluster.Node) {
	t.Helper()
	c = testcluster.New(t)
	var list []raftstore.Node
	for i := range n {
		list = append(list, raftstore.Node{Name: fmt.Sprintf("n%d", i+1), Address: testcluster.FreeAddress(t)})
	}
	for _, m := range list {
		nodes = append(nodes, c.Add(m.Name, func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Cluster, cfg.Heartbeat = m.Address, list, time.Second
		}))
	}
	return c, nodes
}

// promised has a new node promise itself to a founder.
func mustPromise(t *testing.T, n *testcluster.Node, founder string) {
	t.Helper()
	if ok, err := n.Promise(t.Context(), founder); err != nil || !ok {
		t.Fatalf("the promise of %s to %s: %v, %v", n.Config.Name, founder, ok, err)
	}
}

// A majority of the list founds the cluster, and the others join it when they come.
func TestMajorityBootstraps(t *testing.T) { testutil.Bubble(t, testMajorityBootstraps) }

func testMajorityBootstraps(t *testing.T) {
	c, nodes := newListedNodes(t, 3)
	nodes[1].Start()
	nodes[2].Start()
	c.Leader().Voters("n2", "n3")
	add(t, nodes[1].Store, 1)
	nodes[0].Start()
	c.Leader().Voters("n1", "n2", "n3")
	wantSession(t, nodes[0].Store, 1)
}

// A node keeps its promise while its founder is up, and gives it to one only; started again, it still does. When the
// founder is gone for good it founds the cluster with others, as another server.
func TestFounderIsGone(t *testing.T) { testutil.Bubble(t, testFounderIsGone) }

func testFounderIsGone(t *testing.T) {
	c, nodes := newListedNodes(t, 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	n2.Start()
	was := n2.ID()
	mustPromise(t, n2, "n1/0badf00d")
	mustPromise(t, n2, "n1/0badf00d")
	if ok, err := n2.Promise(t.Context(), "n3/0badf00d"); ok || err != nil {
		t.Fatalf("it promised itself to another: %v, %v", ok, err)
	}
	n2.Restart()
	if n2.ID() != was {
		t.Fatalf("a node that has promised itself was %s and is %s", was, n2.ID())
	}
	n3.Start()
	c.Leader().Voters("n2", "n3")
	if n2.ID() == was {
		t.Error("it founds with another node under the ID that it had promised")
	}
	n1.Start()
	c.Leader().Voters("n1", "n2", "n3")
	for i, n := range nodes {
		add(t, n.Store, i)
	}
	c.Agree()
}

// The founder was given votes, and has lost its directory before anybody had its first entry. Nobody needs the votes
// any more when all nodes are up and have no log.
func TestElectedFounderIsGone(t *testing.T) { testutil.Bubble(t, testElectedFounderIsGone) }

func testElectedFounderIsGone(t *testing.T) {
	c, nodes := newListedNodes(t, 3)
	for _, n := range nodes[1:] {
		n.Start()
		mustPromise(t, n, "n1/00000001")
		raftstore.Vote(t, n.Store, "n1")
	}
	testutil.Eventually(t, "a node says for whom it has voted", func() bool {
		return strings.Contains(nodes[1].Status().Reason, "has voted for n1")
	})
	nodes[0].Start()
	c.Leader().Voters("n1", "n2", "n3")
	for i, n := range nodes {
		add(t, n.Store, i)
	}
	c.Agree()
}

// One of five has promised itself to a founder, and hears nothing more of it. That one may have begun the cluster with
// another, as two of three voters can: so the first does not found a second cluster with the last two of the list.
func TestFounderMayHaveBegun(t *testing.T) { testutil.Bubble(t, testFounderMayHaveBegun) }

func testFounderMayHaveBegun(t *testing.T) {
	c, nodes := newListedNodes(t, 5)
	nodes[1].Start()
	was := nodes[1].ID()
	mustPromise(t, nodes[1], "n1/0badf00d")
	nodes[2].Start()
	nodes[3].Start()
	testutil.Eventually(t, "a node says for whom it has voted", func() bool {
		return strings.Contains(nodes[1].Status().Reason, "has voted for n1")
	})
	if nodes[1].ID() != was {
		t.Errorf("a node that has promised itself was %s and is %s", was, nodes[1].ID())
	}
	nodes[0].Start() // and it has nothing
	nodes[4].Start()
	c.Leader().Voters("n1", "n2", "n3", "n4", "n5")
}

// The founder has written the cluster's first entry and stopped before anybody had it. The others go on without it, and
// it joins them.
func TestFounderComesTooLate(t *testing.T) { testutil.Bubble(t, testFounderComesTooLate) }

func testFounderComesTooLate(t *testing.T) {
	c, nodes := newListedNodes(t, 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	n1.Start()
	testutil.OK(t, n1.Bootstrap("n2/0badf00d"))
	was := n1.ID()
	n1.Stop()
	n2.Start()
	n3.Start()
	c.Leader().Voters("n2", "n3")
	add(t, n2.Store, 1)
	n1.Start()
	c.Leader().Voters("n1", "n2", "n3")
	if n1.ID() == was {
		t.Error("it is still the server that founded another cluster")
	}
	wantSession(t, n1.Store, 1)
}

// The founder has written the first entry, and too few of the voters in it are left. It founds the cluster anew.
func TestBootstrapRestartsWithoutQuorum(t *testing.T) {
	testutil.Bubble(t, testBootstrapRestartsWithoutQuorum)
}

func testBootstrapRestartsWithoutQuorum(t *testing.T) {
	c, nodes := newListedNodes(t, 3)
	nodes[0].Start()
	testutil.OK(t, nodes[0].Bootstrap("n2/0badf00d"))
	nodes[0].Stop()
	nodes[0].Start()
	nodes[1].Start()
	nodes[2].Start()
	c.Leader().Voters("n1", "n2", "n3")
	for i, n := range nodes {
		add(t, n.Store, i)
	}
	c.Agree()
}

// What a node has promised is not forgotten with its log, nor before it has one.
func TestPromiseWithoutALog(t *testing.T) { testutil.Bubble(t, testPromiseWithoutALog) }

func testPromiseWithoutALog(t *testing.T) {
	_, nodes := newListedNodes(t, 3)
	n := nodes[1]
	n.Start()
	mustPromise(t, n, "n1/0badf00d")
	n.Stop()
	testutil.OK(t, os.Remove(filepath.Join(n.Config.Dir, "raft.db")))
	if _, err := raftstore.Open(n.Config); !errors.Is(err, raftstore.ErrForeign) {
		t.Errorf("opened with %v", err)
	}
}

// Two that join each other both stay what they were, or one joins the other: neither gives up its state for nothing.
func TestMutualJoin(t *testing.T) {
	t.Parallel()
	for i := range 5 {
		testutil.RunBubble(t, fmt.Sprint(i), func(t *testing.T) {
			c := testcluster.New(t)
			n1, n2 := startNode(t, c, "n1"), startNode(t, c, "n2")
			testcluster.Eventually(t, func() error { return errors.Join(checkAnyLeads(n1), checkAnyLeads(n2)) })
			done := make(chan error, 2)
			join := func(a, b *testcluster.Node) {
				done <- a.Join(ctxFor(t, requestTimeout), []string{b.Config.Peer}, true)
			}
			go join(n1, n2)
			go join(n2, n1)
			joined := 0
			for range 2 {
				if err := <-done; err == nil {
					joined++
				} else if !errors.Is(err, raftstore.ErrRefused) {
					t.Errorf("join: %v", err)
				}
			}
			if joined > 1 {
				t.Error("both have joined the other")
			}
			add(t, n1.Store, 1)
			add(t, n2.Store, 2)
			if joined == 1 {
				n1.Voters("n1", "n2")
			}
		})
	}
}

// A node that is told to join another is joined at the same time. Nobody is left without a cluster.
func TestJoinedWhileJoining(t *testing.T) {
	t.Parallel()
	for i := range 5 {
		testutil.RunBubble(t, fmt.Sprint(i), func(t *testing.T) {
			c := testcluster.New(t)
			n1, n2, n3 := startNode(t, c, "n1"), startNode(t, c, "n2"), startNode(t, c, "n3")
			testcluster.Eventually(t, func() error { return errors.Join(checkAnyLeads(n1), checkAnyLeads(n2), checkAnyLeads(n3)) })
			done := make(chan error, 2)
			go func() { done <- n1.Join(ctxFor(t, requestTimeout), []string{n2.Config.Peer}, true) }()
			go func() { done <- n3.Join(ctxFor(t, requestTimeout), []string{n1.Config.Peer}, true) }()
			for range 2 {
				if err := <-done; err != nil && !errors.Is(err, raftstore.ErrRefused) &&
					!errors.Is(err, raftstore.ErrNoLeader) {
					t.Errorf("join: %v", err)
				}
			}
			for i, n := range []*testcluster.Node{n1, n2, n3} {
				add(t, n.Store, i)
			}
		})
	}
}

// Members have exchanged addresses since the -cluster list was written. A node that lost its disk finds them with that
// list.
func TestWipedNodeHasOldAddresses(t *testing.T) { withoutRaceDetector(t, testWipedNodeHasOldAddresses) }

func testWipedNodeHasOldAddresses(t *testing.T) {
	c, nodes := newListedNodes(t, 3)
	c.Start()
	c.Leader().Voters("n1", "n2", "n3")
	add(t, nodes[0].Store, 1)
	a, b, wiped := nodes[0], nodes[1], nodes[2]
	c.Stop()
	list := wiped.Config.Cluster
	swapAddresses(a, b)
	a.Start()
	b.Start()
	waitForAddresses(t, c)
	wipe(t, wiped, a)
	wiped.Config.Join, wiped.Config.Cluster = nil, list
	wiped.Start()
	c.Leader().Voters("n1", "n2", "n3")
	wantSession(t, wiped.Store, 1)
}
