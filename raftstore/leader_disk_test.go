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

// quiet starts a cluster whose leader writes nothing by itself any more, and is not replaced for being slow, and gives
// its nodes, that one first.
func startIdleCluster(t *testing.T, opts ...func(*raftstore.Config)) (leader *testcluster.Node, others []*testcluster.Node) {
	t.Helper()
	slow := func(cfg *raftstore.Config) { cfg.Heartbeat = 10 * time.Second }
	c := testcluster.Start(t, 3, append([]func(*raftstore.Config){slow, raftstore.WatchDisk}, opts...)...)
	c.Agree()
	leader = c.Leader()
	return leader, c.Others(leader)
}

// A leader whose disk fails, or hangs, is replaced before it is closed, and lets nobody wait. One whose disk hangs may
// have handed over before it gives up.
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
			defer leader.Stop() // which says that the disk has failed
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
				t.Errorf("it ended with %v", err)
			}
			testcluster.Eventually(t, func() error { return checkAnyLeads(others...) })
			add(t, others[0].Store, 2)
		})
	}
}

// A node that leads, and has noted another term in which it did, comes to serve all the same.
func TestLeaderRecoversFromStaleServingTerm(t *testing.T) {
	testutil.Bubble(t, testLeaderRecoversFromStaleServingTerm)
}

func testLeaderRecoversFromStaleServingTerm(t *testing.T) {
	c := testcluster.New(t)
	n := c.Add("n1", func(*raftstore.Config) {})
	n.Start()
	add(t, n.Store, 1)
	n.SetServingTerm(1) // as who was about to note it long ago may do now
	if n.Leads() {
		t.Fatal("it has not been overtaken")
	}
	add(t, n.Store, 2)
}
