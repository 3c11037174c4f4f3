package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// TestMajorityBootstraps checks that a majority of the nodes in the -cluster list bootstraps the cluster, and that the
// remaining node joins when it starts.
func TestMajorityBootstraps(t *testing.T) { testutil.Bubble(t, testMajorityBootstraps) }

func testMajorityBootstraps(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 3)
	nodes[1].Start()
	nodes[2].Start()
	c.Leader().Voters("n2", "n3")
	rafttest.Add(t, nodes[1].Store, 1)
	nodes[0].Start()
	c.Leader().Voters("n1", "n2", "n3")
	rafttest.WantSession(t, nodes[0].Store, 1)
}

// TestFounderIsGone checks that a new node agrees to bootstrap a cluster with only one founder (the node that writes
// the first log entry). The agreement is tied to the node's server ID, which survives a restart. If the founder never
// returns, the node must take a new server ID and bootstrap with other nodes.
func TestFounderIsGone(t *testing.T) { testutil.Bubble(t, testFounderIsGone) }

func testFounderIsGone(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	n2.Start()
	was := rafttest.ID(n2.Store)
	rafttest.MustPromise(t, n2, "n1/0badf00d")
	rafttest.MustPromise(t, n2, "n1/0badf00d")
	if ok, err := rafttest.Promise(t.Context(), n2.Store, "n3/0badf00d"); ok || err != nil {
		t.Fatalf("promise to a second founder: got %v, %v; want false, nil", ok, err)
	}
	n2.Restart()
	if rafttest.ID(n2.Store) != was {
		t.Fatalf("the server ID changed from %s to %s after a promise", was, rafttest.ID(n2.Store))
	}
	n3.Start()
	c.Leader().Voters("n2", "n3")
	if rafttest.ID(n2.Store) == was {
		t.Error("the node bootstrapped with the ID promised to another founder")
	}
	n1.Start()
	c.Leader().Voters("n1", "n2", "n3")
	for i, n := range nodes {
		rafttest.Add(t, n.Store, i)
	}
	c.Agree()
}

// TestElectedFounderIsGone checks that a cluster can still bootstrap after a failed first attempt. In that attempt, a
// node wins votes and then loses its data directory before it replicates any log entry. The other nodes may discard
// their votes once all nodes are up and none has a log.
func TestElectedFounderIsGone(t *testing.T) { testutil.Bubble(t, testElectedFounderIsGone) }

func testElectedFounderIsGone(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 3)
	for _, n := range nodes[1:] {
		n.Start()
		rafttest.MustPromise(t, n, "n1/00000001")
		rafttest.Vote(t, n, "n1")
	}
	testutil.Eventually(t, "the node reports its vote", func() bool {
		return strings.Contains(nodes[1].Status().Reason, "has voted for n1")
	})
	nodes[0].Start()
	c.Leader().Voters("n1", "n2", "n3")
	for i, n := range nodes {
		rafttest.Add(t, n.Store, i)
	}
	c.Agree()
}

// TestFounderMayHaveBegun checks that five nodes cannot bootstrap two separate clusters. Node A has promised to
// bootstrap with node B, which then becomes unreachable. A must not bootstrap with two other nodes instead, because B
// may already have started a cluster with the fifth node.
func TestFounderMayHaveBegun(t *testing.T) { testutil.Bubble(t, testFounderMayHaveBegun) }

func testFounderMayHaveBegun(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 5)
	nodes[1].Start()
	was := rafttest.ID(nodes[1].Store)
	rafttest.MustPromise(t, nodes[1], "n1/0badf00d")
	nodes[2].Start()
	nodes[3].Start()
	testutil.Eventually(t, "the node reports its vote", func() bool {
		return strings.Contains(nodes[1].Status().Reason, "has voted for n1")
	})
	if rafttest.ID(nodes[1].Store) != was {
		t.Errorf("the server ID changed from %s to %s after a promise", was, rafttest.ID(nodes[1].Store))
	}
	nodes[0].Start() // starts with an empty data directory
	nodes[4].Start()
	c.Leader().Voters("n1", "n2", "n3", "n4", "n5")
}

// TestFounderComesTooLate checks a bootstrap in which a node writes the first log entry and stops before replicating
// it. The other nodes must bootstrap without that node. When it returns, it must join them under a new server ID.
func TestFounderComesTooLate(t *testing.T) { testutil.Bubble(t, testFounderComesTooLate) }

func testFounderComesTooLate(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	n1.Start()
	testutil.OK(t, rafttest.Bootstrap(n1.Store, "n2/0badf00d"))
	was := rafttest.ID(n1.Store)
	n1.Stop()
	n2.Start()
	n3.Start()
	c.Leader().Voters("n2", "n3")
	rafttest.Add(t, n2.Store, 1)
	n1.Start()
	c.Leader().Voters("n1", "n2", "n3")
	if rafttest.ID(n1.Store) == was {
		t.Error("n1 kept the server ID of its abandoned bootstrap")
	}
	rafttest.WantSession(t, n1.Store, 1)
}

// TestBootstrapRestartsWithoutQuorum checks that a node abandons a bootstrap that cannot succeed, and starts again. The
// node has written the first log entry, but too few of the voters listed in that entry still exist.
func TestBootstrapRestartsWithoutQuorum(t *testing.T) {
	testutil.Bubble(t, testBootstrapRestartsWithoutQuorum)
}

func testBootstrapRestartsWithoutQuorum(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 3)
	nodes[0].Start()
	testutil.OK(t, rafttest.Bootstrap(nodes[0].Store, "n2/0badf00d"))
	nodes[0].Stop()
	nodes[0].Start()
	nodes[1].Start()
	nodes[2].Start()
	c.Leader().Voters("n1", "n2", "n3")
	for i, n := range nodes {
		rafttest.Add(t, n.Store, i)
	}
	c.Agree()
}

// TestPromiseWithoutALog checks that Open refuses a data directory whose Raft log was lost during a bootstrap.
// Otherwise the node could forget that it has promised to join a particular new cluster.
func TestPromiseWithoutALog(t *testing.T) { testutil.Bubble(t, testPromiseWithoutALog) }

func testPromiseWithoutALog(t *testing.T) {
	_, nodes := rafttest.NewListedNodes(t, 3)
	n := nodes[1]
	n.Start()
	rafttest.MustPromise(t, n, "n1/0badf00d")
	n.Stop()
	testutil.OK(t, os.Remove(filepath.Join(n.Config.Dir, "raft.db")))
	if _, err := raftstore.Open(n.Config); !errors.Is(err, raftstore.ErrForeign) {
		t.Errorf("Open returned %v", err)
	}
}

// TestMutualJoin checks that, when two standalone nodes join each other concurrently, a success means one cluster,
// and both nodes keep serving.
func TestMutualJoin(t *testing.T) {
	t.Parallel()
	for i := range 5 {
		testutil.RunBubble(t, fmt.Sprint(i), func(t *testing.T) {
			c := testcluster.New(t)
			n1, n2 := rafttest.StartNode(t, c, "n1"), rafttest.StartNode(t, c, "n2")
			testcluster.Eventually(t, func() error {
				return errors.Join(rafttest.CheckAnyLeads(n1), rafttest.CheckAnyLeads(n2))
			})
			done := make(chan error, 2)
			join := func(a, b *testcluster.Node) {
				done <- a.Join(rafttest.Ctx(t), []string{b.Config.Peer}, true)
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
			rafttest.Add(t, n1.Store, 1)
			rafttest.Add(t, n2.Store, 2)
			if joined > 0 {
				n1.Voters("n1", "n2")
			}
		})
	}
}

// TestJoinedWhileJoining checks that all nodes keep serving when n1 joins n2 while n3 concurrently joins n1.
func TestJoinedWhileJoining(t *testing.T) {
	t.Parallel()
	for i := range 5 {
		testutil.RunBubble(t, fmt.Sprint(i), func(t *testing.T) {
			c := testcluster.New(t)
			n1, n2, n3 := rafttest.StartNode(t, c, "n1"), rafttest.StartNode(t, c, "n2"), rafttest.StartNode(t, c, "n3")
			testcluster.Eventually(t, func() error {
				return errors.Join(rafttest.CheckAnyLeads(n1), rafttest.CheckAnyLeads(n2), rafttest.CheckAnyLeads(n3))
			})
			done := make(chan error, 2)
			go func() { done <- n1.Join(rafttest.Ctx(t), []string{n2.Config.Peer}, true) }()
			go func() { done <- n3.Join(rafttest.Ctx(t), []string{n1.Config.Peer}, true) }()
			for range 2 {
				if err := <-done; err != nil && !errors.Is(err, raftstore.ErrRefused) &&
					!errors.Is(err, raftstore.ErrNoLeader) {
					t.Errorf("join: %v", err)
				}
			}
			for i, n := range []*testcluster.Node{n1, n2, n3} {
				rafttest.Add(t, n.Store, i)
			}
		})
	}
}

// TestWipedNodeHasOldAddresses checks that a wiped node finds its cluster using an outdated -cluster list, after the
// other members have swapped addresses.
func TestWipedNodeHasOldAddresses(t *testing.T) {
	rafttest.WithoutRaceDetector(t, testWipedNodeHasOldAddresses)
}

func testWipedNodeHasOldAddresses(t *testing.T) {
	c, nodes := rafttest.NewListedNodes(t, 3)
	c.Start()
	c.Leader().Voters("n1", "n2", "n3")
	rafttest.Add(t, nodes[0].Store, 1)
	a, b, wiped := nodes[0], nodes[1], nodes[2]
	c.Stop()
	list := wiped.Config.Cluster
	rafttest.SwapAddresses(a, b)
	a.Start()
	b.Start()
	rafttest.WaitForAddresses(t, c)
	rafttest.Wipe(t, wiped, a)
	wiped.Config.Join, wiped.Config.Cluster = nil, list
	wiped.Start()
	c.Leader().Voters("n1", "n2", "n3")
	rafttest.WantSession(t, wiped.Store, 1)
}
