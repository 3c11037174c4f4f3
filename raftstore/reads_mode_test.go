package raftstore_test

import (
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// TestLinearizableBehindAnotherMode checks that a follower's reads stay linearizable even if its leader uses the weaker
// ReadLeader mode. The test partitions both nodes from the majority. The follower must not return the deposed leader's
// stale data.
func TestLinearizableBehindAnotherMode(t *testing.T) {
	testutil.Bubble(t, testLinearizableBehindAnotherMode)
}

func testLinearizableBehindAnotherMode(t *testing.T) {
	l := newLinks()
	c := testcluster.Start(t, 5, l.install, func(cfg *raftstore.Config) {
		cfg.Heartbeat = 3 * time.Second // a long heartbeat keeps the old leader unaware of the partition
		if cfg.Name != "n2" {
			cfg.Reads = raftstore.ReadLeader
		}
	})
	old, asked := c.Nodes["n1"], c.Nodes["n2"]
	rest := []*testcluster.Node{c.Nodes["n3"], c.Nodes["n4"], c.Nodes["n5"]}
	makeLeader(t, old)
	add(t, old.Store, 1)
	c.Agree()
	wantSession(t, asked.Store, 1)

	cut := map[string]bool{"n1": true, "n2": true}
	l.sever(func(from, to string, _ byte) bool { return cut[from] != cut[to] })
	testcluster.Eventually(t, func() error { return checkAnyLeads(rest...) })
	testutil.Eventually(t, "the session has been removed", func() bool {
		return rest[0].Remove(ctxFor(t, time.Second), id(1)) == wire.NotOK
	})
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	if err := asked.Have(ctx, id(1)); err != wire.Disconnected {
		t.Errorf("read on a partitioned node: got %v, want Disconnected", err)
	}
	t.Logf("the old leader is %s now", old.Status().Role)

	l.sever(uncut)
	waitUntilGone(t, asked.Store, 1)
}
