package raftstore_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// startIdleCluster starts three nodes, waits until the leader's startup writes are done, and returns the leader and the
// followers. The nodes use WatchDisk. Their heartbeat timeout is 10 s, so that a slow leader is not replaced.
func startIdleCluster(t *testing.T,
	opts ...func(*raftstore.Config)) (leader *testcluster.Node, others []*testcluster.Node) {
	t.Helper()
	slow := func(cfg *raftstore.Config) { cfg.Heartbeat = 10 * time.Second }
	c := testcluster.Start(t, 3, append([]func(*raftstore.Config){slow, raftstore.WatchDisk}, opts...)...)
	c.Agree()
	leader = c.Leader()
	return leader, c.Others(leader)
}

// TestLeaderStopsOnDiskFailure checks that a leader stops with ErrDisk if its disk fails or hangs. It must respond to
// its pending requests, and the other nodes must elect a new leader without waiting for it to be closed. If the disk
// hangs, the leader may transfer leadership before it stops.
func TestLeaderStopsOnDiskFailure(t *testing.T) {
	t.Parallel()
	for name, broken := range map[string]bool{"an error": true, "hung": false} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			leader, others := startIdleCluster(t, func(cfg *raftstore.Config) { cfg.DiskTimeout = 5 * time.Second })
			release := make(chan struct{})
			disk := leader.OnDiskWrite(func() error {
				if broken {
					return syscall.EIO
				}
				<-release
				return nil
			})
			defer leader.Stop()
			defer close(release)
			ctx := ctxFor(t, requestTimeout)
			added := make(chan error, 1)
			go func() { added <- leader.Add(ctx, id(1), data(1), time.Hour) }()
			<-disk.Reached()
			answered := func(what string, err error) {
				if err != wire.Disconnected && (broken || err != nil) || ctx.Err() != nil {
					t.Errorf("%s: %v; its context: %v", what, err, ctx.Err())
				}
			}
			answered("add", <-added)
			<-leader.Done()
			answered("have", leader.Have(ctx, id(1)))
			if err := leader.Err(); !errors.Is(err, raftstore.ErrDisk) || broken && !errors.Is(err, syscall.EIO) {
				t.Errorf("the node stopped with %v", err)
			}
			testcluster.Eventually(t, func() error { return checkAnyLeads(others...) })
			add(t, others[0].Store, 2)
		})
	}
}

// TestLeaderRecoversFromStaleServingTerm checks a race in which a delayed update makes a leader believe that it last
// led in an older term. The leader stops serving, and must resume by itself.
func TestLeaderRecoversFromStaleServingTerm(t *testing.T) {
	testutil.Bubble(t, testLeaderRecoversFromStaleServingTerm)
}

func testLeaderRecoversFromStaleServingTerm(t *testing.T) {
	c := testcluster.New(t)
	n := c.Add("n1", func(*raftstore.Config) {})
	n.Start()
	add(t, n.Store, 1)
	n.SetServingTerm(1) // simulate a delayed update from an older term
	if n.Leads() {
		t.Fatal("the node still serves despite its stale term")
	}
	add(t, n.Store, 2)
}
