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

// leadsOn reads from the leader for as long as two leases last, after which a leader that hears from too few has
// stepped down, and wants it to have led in the same term all the time.
func leadsOn(t *testing.T, leader *testcluster.Node, term uint64) error {
	t.Helper()
	for began := time.Now(); time.Since(began) < 2*leader.Config.Heartbeat; {
		if err := leader.Have(ctxFor(t, patience), id(1)); err != nil {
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
func TestFollowersWaitForTheirDisks(t *testing.T) {
	testutil.Bubble(t, testFollowersWaitForTheirDisks)
}

func testFollowersWaitForTheirDisks(t *testing.T) {
	leader, others := quiet(t, func(cfg *raftstore.Config) { cfg.Heartbeat = time.Second })
	add(t, leader.Store, 1)
	term := leader.Status().Term
	hang := make(chan struct{})
	release := sync.OnceFunc(func() { close(hang) })
	defer release()
	var disks []*raftstore.Disk
	for _, n := range others {
		disks = append(disks, n.OnDisk(func() error { <-hang; return nil }))
	}
	added := make(chan error, 1)
	go func() { added <- leader.Add(ctxFor(t, patience), id(2), data(2), time.Hour) }()
	for _, d := range disks {
		<-d.Reached()
	}
	err := leadsOn(t, leader, term)
	release()
	testutil.OK(t, <-added)
	testutil.OK(t, err)
}

// A node that is being sent a snapshot follows its leader, which leads on when the third node is lost.
func TestReceiverFollows(t *testing.T) { testutil.Bubble(t, testReceiverFollows) }

func testReceiverFollows(t *testing.T) {
	_, leader, stays, away := withAway(t, raftstore.LogBolt)
	add(t, leader.Store, 1)
	away.Stop()
	left := leader.Status().LastIndex
	bulk(t, leader, 4<<20)
	trimmed(t, left, leader, stays)
	term := leader.Status().Term
	receiving(t, away, 3_000_000) // on each connection: the leader's questions take less
	stays.Stop()
	testutil.OK(t, leadsOn(t, leader, term))
}
