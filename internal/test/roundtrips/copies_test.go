package roundtrips

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/nodeerr"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// copyDir stops n, and returns a copy of its data directory.
func copyDir(t *testing.T, n *testcluster.Node) string {
	n.Stop()
	dir := t.TempDir()
	testutil.OK(t, os.CopyFS(dir, os.DirFS(n.Config.Dir)))
	return dir
}

// copyNode stops n, and returns a stopped node with the settings of n and a copy of its data, at a new peer address.
func copyNode(t *testing.T, n *testcluster.Node) *testcluster.Node {
	dir := copyDir(t, n)
	return testcluster.New(t).Add(n.Config.Name, func(cfg *raftstore.Config) {
		*cfg = n.Config
		cfg.Dir, cfg.Peer, cfg.Cluster = dir, testcluster.FreeAddress(t), nil
	})
}

// startWitness starts n, and waits until the leader accepts its proof.
func (s *site) startWitness(n *testcluster.Node) {
	s.t.Helper()
	n.Start()
	s.serveNode(n, false)
	testutil.Eventually(s.t, "the leader accepts the node's proof", func() bool {
		proof := s.proofOf(n)
		return !proof.IsZero() && s.leaderAccepts(proof)
	})
}

// wantNoWitness starts n, and checks that it gives no proof before or after it stops with the error want.
func (s *site) wantNoWitness(n *testcluster.Node, want error) {
	s.t.Helper()
	n.Start()
	s.serveNode(n, false)
	testutil.Eventually(s.t, "the node stops", func() bool {
		hasStopped := n.Err() != nil
		if !s.proofOf(n).IsZero() {
			s.t.Fatalf("the node gives a proof; its error is %v", n.Err())
		}
		return hasStopped
	})
	if err := n.Err(); !errors.Is(err, want) {
		s.t.Errorf("the node has stopped with %v, want %v", err, want)
	}
}

// TestCopyIsNoWitness starts a copy of a running follower. The copy would not notice the original's later votes.
func TestCopyIsNoWitness(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		original := s.followers[0]
		copied := copyNode(t, original)
		s.startWitness(original)
		s.wantNoWitness(copied, nodeerr.ErrCopy)
	})
}

// TestReplacedNodeIsNoWitness lets a copy take the place of a follower. Both have the same server ID and term.
func TestReplacedNodeIsNoWitness(t *testing.T) {
	testcluster.ChangesAddresses(t)
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		original := s.followers[0]
		oldProof := s.proofOf(original)
		s.startWitness(copyNode(t, original))
		if s.leader.Status().Term != oldProof.Term {
			t.Fatal("the term has changed")
		}
		if s.leaderAccepts(oldProof) {
			t.Error("the leader accepts the proof of the replaced node")
		}
		s.wantNoWitness(original, nodeerr.ErrCopy)
	})
}

// TestDivergedNodeIsNoWitness rolls two nodes back to copies of their disks. The third node then follows a leader that
// has lost a write that this node has applied.
func TestDivergedNodeIsNoWitness(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		testutil.OK(t, s.proxy.Close())
		write := func(data string) {
			testutil.OK(t, s.cluster.Leader().Add(t.Context(), sessionID, []byte(data), time.Hour))
			s.cluster.Agree()
		}
		diverged, rolledBack := s.leader, s.followers
		s.cluster.Stop()
		copies := []string{copyDir(t, rolledBack[0]), copyDir(t, rolledBack[1])}
		s.cluster.Start()
		write("lost")
		s.cluster.Stop()
		for i, n := range rolledBack {
			n.Config.Dir = copies[i]
			n.Start()
		}
		write("kept")
		s.wantNoWitness(diverged, raftstore.ErrDiverged)
	})
}
