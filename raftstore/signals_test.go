package raftstore_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestReturningLeaderIsNoLeaderChange checks that a follower that loses contact with its leader and finds it again in
// the same term counts no leader change.
func TestReturningLeaderIsNoLeaderChange(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		c.Agree()
		follower := c.Followers()[0]
		term, before := follower.Status().Term, follower.Metrics().LeaderChanges
		follower.Isolate()
		testutil.Eventually(t, "the follower loses its leader", func() bool { return follower.Status().Leader == "" })
		follower.Heal()
		testutil.Eventually(t, "the follower has a leader", func() bool { return follower.Status().Leader != "" })
		terms, changes := follower.Status().Term-term, follower.Metrics().LeaderChanges-before
		if terms != 0 || changes != 0 {
			t.Errorf("%d leader changes in %d new terms", changes, terms)
		}
	})
}

// An aliasNetwork gives a node's address a second name, and counts the connections to that name.
type aliasNetwork struct {
	raftstore.Network
	alias, address string
	dials          *atomic.Int64
}

func (n aliasNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == n.alias {
		n.dials.Add(1)
		address = n.address
	}
	return n.Network.Dial(ctx, address)
}

// TestSecondNameIsNoCopy checks that a leaderless node that finds a member under two names reports no copied data
// directory.
func TestSecondNameIsNoCopy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 4)
		c.Agree()
		first, n := c.Nodes["n1"], c.Nodes["n2"]
		c.Stop(n, c.Nodes["n3"], c.Nodes["n4"])
		var log testutil.Buffer
		var dials atomic.Int64
		const alias = "alias.test:1"
		n.Config.Network = aliasNetwork{n.Config.Network, alias, first.Config.Peer, &dials}
		n.Config.Cluster, n.Config.Join = nil, []string{alias}
		n.Config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		n.Start()
		testutil.Eventually(t, "the node has looked for the members", func() bool {
			return dials.Load() > 0 && n.Status().Uptime > 20
		})
		if strings.Contains(log.String(), "copy") {
			t.Errorf("the log says:\n%s", &log)
		}
	})
}
