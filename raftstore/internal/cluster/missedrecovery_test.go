package cluster_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// startWithSession starts three nodes that all have session 1.
func startWithSession(t *testing.T) (c *testcluster.Cluster, n1, n2, n3 *testcluster.Node) {
	c = testcluster.Start(t, 3)
	rafttest.Add(t, c.Leader().Store, 1)
	c.Agree()
	return c, c.Nodes["n1"], c.Nodes["n2"], c.Nodes["n3"]
}

// recoverLater recovers the stopped node n, at a later time than that of any log entry.
func recoverLater(t *testing.T, n *testcluster.Node) {
	time.Sleep(time.Second)
	rafttest.MustRecover(t, n)
}

func TestOldMajorityDoesNotStart(t *testing.T) { testutil.Bubble(t, testOldMajorityDoesNotStart) }

func testOldMajorityDoesNotStart(t *testing.T) {
	c, n1, n2, n3 := startWithSession(t)
	c.Stop(n1, n2, n3)
	recoverLater(t, n1)
	n1.Start()
	testutil.OK(t, n1.Remove(rafttest.Ctx(t), rafttest.SessionID(1)))

	var wg sync.WaitGroup
	for _, n := range []*testcluster.Node{n2, n3} {
		wg.Go(func() {
			s, err := raftstore.Open(n.Config)
			if err == nil {
				s.Close()
			}
			if !errors.Is(err, raftstore.ErrRemoved) || !strings.Contains(err.Error(), "recover -data "+n.Config.Dir) {
				t.Errorf("%s: got %v, want ErrRemoved with advice", n.Config.Name, err)
			}
		})
	}
	wg.Wait()

	// The old nodes stay stopped while the survivor is down, and the advice brings their data back.
	n1.Stop()
	if _, err := raftstore.Open(n3.Config); !errors.Is(err, raftstore.ErrRemoved) {
		t.Fatalf("got %v, want ErrRemoved", err)
	}
	rafttest.MustRecover(t, n2)
	n2.Start()
	rafttest.WantSession(t, n2.Store, 1)
}

// TestMajorityThatRanAfterARecoveryRestarts checks that a recovery by mistake never stops the original cluster.
func TestMajorityThatRanAfterARecoveryRestarts(t *testing.T) {
	testutil.RunBubble(t, "it has written", func(t *testing.T) {
		c, n1, n2, n3 := startWithSession(t)
		n1.Stop()
		recoverLater(t, n1)
		time.Sleep(time.Second)
		rafttest.Add(t, n2.Store, 2)
		c.Stop(n2, n3)
		n1.Start()
		rafttest.WantSession(t, n1.Store, 1)
		n2.Start()
		n3.Start()
		rafttest.WantSession(t, n2.Store, 2)
	})
	testutil.RunBubble(t, "it was idle", func(t *testing.T) {
		c, n1, n2, n3 := startWithSession(t)
		n1.Stop()
		rafttest.Add(t, n2.Store, 2)
		recoverLater(t, n1)
		n1.Start()
		time.Sleep(10 * time.Second)
		c.Stop(n2, n3)
		n2.Start()
		n3.Start()
		rafttest.WantSession(t, n2.Store, 2)
	})
}
