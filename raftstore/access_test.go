package raftstore_test

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// Package internal/e2e/access has most tests of the access rules. The tests here need a node's internals.

func blockClient(t *testing.T, n *testcluster.Node, name string) {
	t.Helper()
	_, err := n.AccessGuard().Change(ctxFor(t, requestTimeout), func(p *access.Policy) error {
		p.Blocked = []string{name}
		return nil
	})
	testutil.OK(t, err)
}

func TestFollowerWithAHangingDiskObeysNewRules(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		leader, others := startIdleCluster(t, func(cfg *raftstore.Config) { cfg.DiskTimeout = 2 * requestTimeout })
		guard := others[0].AccessGuard()
		_, err := guard.Await(ctxFor(t, requestTimeout))
		testutil.OK(t, err)
		release := make(chan struct{})
		defer close(release)
		others[0].OnDiskWrite(func() error {
			<-release
			return nil
		})
		blockClient(t, leader, "blog")
		time.Sleep(access.Lease)
		if p, err := guard.LocalPolicy(); err != nil || !p.IsZero() {
			t.Fatalf("the follower has applied the change: %+v, %v", p, err)
		}
		if p, err := guard.Await(ctxFor(t, requestTimeout)); err != nil || p.BlockFor("blog") == "" {
			t.Errorf("the follower serves by %+v, %v", p, err)
		}
	})
}

func TestSnapshotHasTheAccessRules(t *testing.T) {
	testutil.Large(t)
	testutil.Bubble(t, func(t *testing.T) {
		_, leader, _, away := startSnapshotCluster(t, raftstore.LogBolt)
		startWorkload(t, leader)
		away.Stop()
		blockClient(t, leader, "blog")
		trimLogsPast(t, leader.Status().LastIndex, leader)
		away.Start()
		waitForSnapshot(t, away, 0)
		if p, err := away.AccessGuard().LocalPolicy(); err != nil || p.BlockFor("blog") == "" {
			t.Errorf("the node has the rules %+v, %v", p, err)
		}
	})
}
