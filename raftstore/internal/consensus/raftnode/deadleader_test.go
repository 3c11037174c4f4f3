package raftnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestLeaderThatStartedLastStays checks that followers do not take their new leader for dead because it refused their
// connections just before it started.
func TestLeaderThatStartedLastStays(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		c.Agree()
		c.Stop()
		for _, name := range []string{"n3", "n2", "n1"} { // n1 has the first turn in an election.
			c.Nodes[name].Start()
			synctest.Wait()
		}
		elected := c.Leader().Status()
		synctest.Sleep(time.Second)
		if now := c.Leader().Status(); now.Term != elected.Term {
			t.Errorf("%s won term %d, but %s now leads in term %d", elected.Node, elected.Term, now.Node, now.Term)
		}
	})
}
