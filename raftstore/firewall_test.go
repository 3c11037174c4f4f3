package raftstore_test

import (
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A follower's connections to the leader are refused, as by a firewall, while the leader reaches that follower and the
// other one. That is no proof that the leader's process is gone: nobody is elected, and all writes are taken.
func TestRefusedConnectionsCauseNoElection(t *testing.T) {
	testutil.Bubble(t, testRefusedConnectionsCauseNoElection)
}

func testRefusedConnectionsCauseNoElection(t *testing.T) {
	l := newLinks()
	c := testcluster.Start(t, 3, l.install)
	leader := c.Leader()
	cut, other := c.Others(leader)[0], c.Others(leader)[1]
	add(t, leader.Store, 0)
	before := leader.Status()
	var refused atomic.Int32
	l.sever(func(from, to string, _ byte) bool {
		if from != cut.Config.Name || to != leader.Config.Name {
			return false
		}
		refused.Add(1)
		return true
	})
	i := 0
	testutil.Eventually(t, "a dozen connections were refused", func() bool {
		i++
		add(t, leader.Store, 2*i)
		add(t, other.Store, 2*i+1)
		return refused.Load() >= 12
	})
	if now := leader.Status(); now.Role != raftstore.RoleLeader || now.Term != before.Term {
		t.Errorf("%s led term %d, and is a %s of term %d", leader.Config.Name, before.Term, now.Role, now.Term)
	}
	l.sever(uncut)
	wantSession(t, cut.Store, 2*i)
}
