package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/cluster/testhook"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// joinConcurrently runs Join on five nodes at once, and checks that they form one cluster. Node i is given list(i).
func joinConcurrently(t *testing.T, nodes []*testcluster.Node, list func(i int) []string) {
	rafttest.RunConcurrently(len(nodes), func(i int) {
		if err := nodes[i].Join(rafttest.CtxFor(t, time.Minute), list(i), true); err != nil {
			t.Errorf("n%d: %v", i+1, err)
		}
	})
	nodes[0].Voters("n1", "n2", "n3", "n4", "n5")
}

func wantJoinRefused(t *testing.T, n *testcluster.Node, list []string, advice string) {
	t.Helper()
	err := n.Join(rafttest.CtxFor(t, 2*time.Second), list, true)
	if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), advice) {
		t.Fatalf("got %v, want a refusal with %q", err, advice)
	}
}

func TestJoinsFormOneCluster(t *testing.T) {
	testutil.RunBubble(t, "each list has another order", func(t *testing.T) {
		nodes, at := startStandalone(t, 5)
		joinConcurrently(t, nodes, func(i int) []string { return slices.Concat(at[i:], at[:i]) })
	})
	testutil.RunBubble(t, "only two nodes are listed", func(t *testing.T) {
		nodes, at := startStandalone(t, 5)
		joinConcurrently(t, nodes, func(int) []string { return at[:2] })
	})
	testutil.RunBubble(t, "one after another, and a listed node is down", func(t *testing.T) {
		nodes, at := startStandalone(t, 4)
		down := []string{testcluster.FreeAddress(t)}
		for i, n := range nodes {
			list := slices.Concat(down, at[i:], at[:i])
			testutil.OK(t, n.Join(rafttest.CtxFor(t, 4*time.Second), list, false))
		}
		nodes[0].Voters("n1", "n2", "n3", "n4")
	})
}

func TestJoinPrefersTheNodeWithTheGrants(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, func(t *testing.T) {
		nodes, at := startStandalone(t, 5, rafttest.NewAuthority(t).Secure)
		for _, name := range []string{"n1", "n2", "n4", "n5"} {
			testutil.OK(t, nodes[2].Grant(name))
		}
		joinConcurrently(t, nodes, func(int) []string { return at })
	})
}

func TestJoinPrefersACluster(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := startNamedCluster(t)
		c.dns.Set("cache", "127.0.0.4", "127.0.0.5", "127.0.0.6", "127.0.0.1")
		list := []string{"cache:7001"}
		for i, setting := range [][]string{nil, nil, list} {
			n := c.Add(fmt.Sprint("n", 4+i), func(cfg *raftstore.Config) {
				cfg.Peer, cfg.Join = fmt.Sprintf("127.0.0.%d:7001", 4+i), setting
			})
			c.start(n)
			testcluster.Eventually(t, n.Ready)
		}
		rafttest.Add(t, c.Nodes["n4"].Store, 1)
		testutil.OK(t, c.Nodes["n5"].Join(rafttest.Ctx(t), list, false))
		testutil.OK(t, c.Nodes["n4"].Join(rafttest.Ctx(t), list, true))
		c.Nodes["n1"].Voters("n1", "n2", "n3", "n4", "n5", "n6")
	})
}

func TestJoinKeepsListedData(t *testing.T) {
	testutil.LargeButRaced(t)
	const advice = "whose data you want to keep"
	testutil.RunBubble(t, "standalone nodes", func(t *testing.T) {
		nodes, at := startStandalone(t, 5)
		rafttest.Add(t, nodes[4].Store, 1)
		wantJoinRefused(t, nodes[4], at, advice)
		joinConcurrently(t, nodes, func(int) []string { return at })
		rafttest.WantSession(t, nodes[0].Store, 1)
	})
	testutil.RunBubble(t, "only ticket keys", func(t *testing.T) {
		nodes, at := startStandalone(t, 5)
		_, err := tickets.Create(rafttest.Ctx(t), nodes[4].Store, "web", time.Hour, time.Hour)
		testutil.OK(t, err)
		joinConcurrently(t, nodes, func(int) []string { return at })
		if testhook.Of(nodes[4].Store).Replica.State.InternalRecords() == 0 {
			t.Error("the ticket keys were discarded")
		}
	})
	testutil.RunBubble(t, "an empty cluster", func(t *testing.T) {
		nodes, at := startStandalone(t, 4)
		rafttest.MustJoin(t, nodes[1], nodes[0], false)
		rafttest.Add(t, nodes[3].Store, 1)
		wantJoinRefused(t, nodes[2], at, advice)
		wantJoinRefused(t, nodes[3], at, advice)
		rafttest.WantSession(t, nodes[3].Store, 1)
		testutil.OK(t, nodes[3].Join(rafttest.Ctx(t), at[:3], true))
	})
}

func TestJoinReportsASecondCluster(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		nodes, at := startStandalone(t, 5)
		rafttest.MustJoin(t, nodes[1], nodes[0], false)
		rafttest.MustJoin(t, nodes[3], nodes[2], false)
		err := nodes[4].Join(rafttest.Ctx(t), at, false)
		if err == nil || !strings.Contains(err.Error(), "is in another cluster") {
			t.Errorf("got %v, want an error about the second cluster", err)
		}
	})
}
