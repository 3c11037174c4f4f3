package raftstore_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
)

// TestExpiredWhileTheDiskHangs checks that no node returns an expired session while the leader's disk hangs, although
// no log entry can record the expiry during that time.
func TestExpiredWhileTheDiskHangs(t *testing.T) {
	t.Parallel()
	for _, mode := range []raftstore.ReadMode{raftstore.ReadLinearizable, raftstore.ReadLeader, raftstore.ReadLocal} {
		testutil.RunBubble(t, mode.String(), func(t *testing.T) {
			leader, others := startIdleCluster(t, func(cfg *raftstore.Config) {
				cfg.DiskTimeout, cfg.Reads = 2*requestTimeout, mode
			})
			all := append(others, leader)
			// Write through each node now, because a node's first write needs an extra log entry.
			for i, n := range all {
				add(t, n.Store, 100+i)
			}
			testutil.OK(t, leader.Add(ctxFor(t, requestTimeout), id(1), data(1), 2*time.Second))
			add(t, leader.Store, 2)
			for _, n := range all {
				testcluster.Eventually(t, func() error { return n.Have(ctxFor(t, requestTimeout), id(2)) })
			}
			release := make(chan struct{})
			defer close(release)
			disk := leader.OnDiskWrite(func() error {
				<-release
				return nil
			})
			ctx := ctxFor(t, requestTimeout)
			go func() { _ = leader.Add(ctx, id(3), data(3), time.Hour) }()
			<-disk.Reached()
			for _, n := range all {
				waitUntilGone(t, n.Store, 1)
				wantNoSession(t, n.Store, 1)
				wantSession(t, n.Store, 2)
			}
			select {
			case <-leader.Done():
				t.Errorf("the leader stopped: %v", leader.Err())
			default:
			}
		})
	}
}

// TestExpiredBacklogBlocksNothing checks that a node counts as empty while it is still deleting many expired sessions.
// It must be able to restore a backup and to join a cluster, which both require an empty node.
func TestExpiredBacklogBlocksNothing(t *testing.T) {
	testutil.Bubble(t, testExpiredBacklogBlocksNothing)
}

func testExpiredBacklogBlocksNothing(t *testing.T) {
	c := testcluster.New(t)
	n1, n2 := startNode(t, c, "n1"), startNode(t, c, "n2")
	sessions := func(n int, life time.Duration) *bytes.Buffer {
		var b bytes.Buffer
		w, err := backup.NewWriter(&b, backup.Header{})
		testutil.OK(t, err)
		for i := range n {
			expiry := uint64(time.Now().Add(life).UnixMilli())
			testutil.OK(t, w.Add(&backup.Record{Expiry: expiry, ID: id(i), Data: data(i)}))
		}
		testutil.OK(t, w.Close())
		return &b
	}
	for _, n := range []*testcluster.Node{n1, n2} {
		_, err := n.Restore(t.Context(), sessions(10_000, time.Hour), false)
		testutil.OK(t, err)
		raftstore.JumpAhead(t, n.Store, 2*time.Hour)
		if n == n1 {
			done, err := n.Restore(t.Context(), sessions(10, 5*time.Hour), false)
			if err != nil || done.Sessions != 10 {
				t.Errorf("unexpected result %+v, error %v", done, err)
			}
		}
	}
	mustJoin(t, n2, n1, false)
	wantSession(t, n2.Store, 1)
}
