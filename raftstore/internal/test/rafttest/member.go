package rafttest

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

// NewListedNodes creates n nodes that share one -cluster list, without starting them.
func NewListedNodes(t *testing.T, n int) (c *testcluster.Cluster, nodes []*testcluster.Node) {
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

// StartNode adds a node with a peer port to c and starts it. The node is standalone unless one of the change functions
// sets Config.Join.
func StartNode(t testing.TB, c *testcluster.Cluster, name string, change ...func(*raftstore.Config)) *testcluster.Node {
	n := c.Add(name, func(cfg *raftstore.Config) {
		cfg.Peer = testcluster.FreeAddress(t)
		for _, f := range change {
			f(cfg)
		}
	})
	n.Start()
	return n
}

// MustJoin makes the standalone node n join the cluster of the node to. It retries, because a leader that is too busy
// to reach n refuses the join.
func MustJoin(t *testing.T, n, to *testcluster.Node, discard bool) {
	t.Helper()
	testcluster.Eventually(t, func() error {
		return n.Join(Ctx(t), []string{to.Config.Peer}, discard)
	})
}

// MustLeave makes n leave its cluster. It retries, because the leader refuses while another voter is slow enough to
// seem down.
func MustLeave(t testing.TB, n *testcluster.Node) {
	t.Helper()
	testcluster.Eventually(t, func() error { return n.Leave(Ctx(t), nil) })
}

// MustRecover runs Recover on the data directory of the stopped node n, and returns the report.
func MustRecover(t *testing.T, n *testcluster.Node, members ...raftstore.Node) offline.Recovery {
	t.Helper()
	r, err := offline.Recover(t.Context(), n.Config.Dir, members, true)
	if err != nil || !r.Done {
		t.Fatalf("recover %s: %+v, %v", n.Config.Name, r, err)
	}
	return r
}

// Wipe deletes the data directory of the stopped node n, and configures n to rejoin the cluster through the other given
// node.
func Wipe(t *testing.T, n, through *testcluster.Node) {
	t.Helper()
	testutil.OK(t, os.RemoveAll(n.Config.Dir))
	n.Config.Cluster, n.Config.Join = nil, []string{through.Config.Peer}
}

// HasMember returns nil if the given node lists a member that has the given name and satisfies the predicate. Otherwise
// it returns an error.
func HasMember(by *testcluster.Node, name string, is func(raftstore.Member) bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	members, err := by.Members(ctx)
	if slices.ContainsFunc(members, func(m raftstore.Member) bool { return m.Name == name && is(m) }) {
		return nil
	}
	return fmt.Errorf("%s has the members %v, %v", by.Config.Name, members, err)
}

// WaitForMember waits until the node "by" lists a member that has the given name and satisfies the predicate "is". The
// string "as" describes the predicate in the failure message.
func WaitForMember(t *testing.T, by *testcluster.Node, name, as string, is func(raftstore.Member) bool) {
	t.Helper()
	testutil.Until(t, func() error {
		if err := HasMember(by, name, is); err != nil {
			return fmt.Errorf("%s is not %s: %w", name, as, err)
		}
		return nil
	})
}

// WithoutRaceDetector runs a test that changes a member's address, in a synctest bubble (with a fake clock). Under the
// race detector it skips the test; see [testcluster.ChangesAddresses].
func WithoutRaceDetector(t *testing.T, test func(*testing.T)) {
	testcluster.ChangesAddresses(t)
	testutil.Bubble(t, test)
}

// SwapAddresses swaps the peer addresses of two stopped nodes and clears their -cluster lists.
func SwapAddresses(a, b *testcluster.Node) {
	a.Config.Peer, b.Config.Peer = b.Config.Peer, a.Config.Peer
	a.Config.Cluster, b.Config.Cluster = nil, nil
}

// WaitForAddresses waits until the leader's member list has the configured peer address of every running node.
func WaitForAddresses(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, n := range c.Running() {
		there := func(m raftstore.Member) bool { return m.Address == n.Config.Peer }
		testutil.Until(t, func() error { return HasMember(c.Leader(), n.Config.Name, there) })
	}
}
