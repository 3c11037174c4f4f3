package raftstore_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// checkKeepsLeading reads from the leader for as long as two leases last, after which a leader that hears from too few has
// stepped down, and wants it to have led in the same term all the time.
func checkKeepsLeading(t *testing.T, leader *testcluster.Node, term uint64) error {
	t.Helper()
	for began := time.Now(); time.Since(began) < 2*leader.Config.Heartbeat; {
		if err := leader.Have(ctxFor(t, requestTimeout), id(1)); err != nil {
			return err
		}
		<-time.After(pace)
	}
	if st := leader.Status(); st.Role != raftstore.RoleLeader || st.Term != term {
		return fmt.Errorf("the leader of term %d is %s in term %d", term, st.Role, st.Term)
	}
	return nil
}

// Followers whose disks take long still follow, and their leader leads on.
func TestSlowFollowerDisksKeepTheLeader(t *testing.T) {
	testutil.Bubble(t, testSlowFollowerDisksKeepTheLeader)
}

func testSlowFollowerDisksKeepTheLeader(t *testing.T) {
	leader, others := startIdleCluster(t, func(cfg *raftstore.Config) { cfg.Heartbeat = time.Second })
	add(t, leader.Store, 1)
	term := leader.Status().Term
	hang := make(chan struct{})
	release := sync.OnceFunc(func() { close(hang) })
	defer release()
	var disks []*raftstore.Disk
	for _, n := range others {
		disks = append(disks, n.OnDiskWrite(func() error { <-hang; return nil }))
	}
	added := make(chan error, 1)
	go func() { added <- leader.Add(ctxFor(t, requestTimeout), id(2), data(2), time.Hour) }()
	for _, d := range disks {
		<-d.Reached()
	}
	err := checkKeepsLeading(t, leader, term)
	release()
	testutil.OK(t, <-added)
	testutil.OK(t, err)
}

// A node that is being sent a snapshot follows its leader, which leads on when the third node is lost.
func TestSnapshotReceiverCountsForQuorum(t *testing.T) {
	testutil.Bubble(t, testSnapshotReceiverCountsForQuorum)
}

func testSnapshotReceiverCountsForQuorum(t *testing.T) {
	_, leader, stays, away := startSnapshotCluster(t, raftstore.LogBolt)
	add(t, leader.Store, 1)
	away.Stop()
	left := leader.Status().LastIndex
	addBulk(t, leader, 4<<20)
	trimLogsPast(t, left, leader, stays)
	term := leader.Status().Term
	startWithPausedSnapshot(t, away, 3_000_000) // on each connection: the leader's questions take less
	stays.Stop()
	testutil.OK(t, checkKeepsLeading(t, leader, term))
}
