package roundtrips

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/routing/witness"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

var sessionID = []byte("id")

// dial connects to n without a delay.
func (s *site) dial(n *testcluster.Node) *client.Conn {
	nc, err := testutil.NetworkOf(s.t).Dial(s.t.Context(), s.addresses[n])
	testutil.OK(s.t, err)
	conn := client.NewConn(nc, client.ConnConfig{})
	s.t.Cleanup(func() { conn.Close() })
	testutil.OK(s.t, conn.Learn(s.t.Context()))
	return conn
}

func (s *site) proofOf(n *testcluster.Node) witness.Proof {
	response, err := s.dial(n).Do(s.t.Context(), witness.OpTerm, nil)
	testutil.OK(s.t, err)
	return witness.ParseTerm(response)
}

// proven returns the payload of a PROVEN request for the operation op on sessionID.
func proven(p witness.Proof, op wire.Op) []byte {
	return append(witness.AppendProven(nil, p, op), sessionID...)
}

// leaderAccepts reports whether s.leader serves a read with the proof p without asking another node.
func (s *site) leaderAccepts(p witness.Proof) bool {
	trips := roundTrips(func() {
		_, err := s.dial(s.leader).Do(s.t.Context(), witness.OpProven, proven(p, wire.OpHave))
		testutil.OK(s.t, err)
	})
	return trips == 0
}

// depose adds a session. It then makes next the leader, and removes the session without the old leader's knowledge.
func (s *site) depose(next *testcluster.Node) {
	t := s.t
	testutil.OK(t, s.proxy.Add(t.Context(), sessionID, []byte("v"), time.Hour))
	oldProof := s.proofOf(next)

	// A transfer starts the election at once. Cut the leader off before the request for its vote arrives.
	go s.leader.Transfer(t.Context(), next.Config.Name)
	for i := 0; i < 1000 && next.Status().Term == oldProof.Term; i++ {
		time.Sleep(rtt / 10)
	}
	s.leader.Isolate()
	testutil.OK(t, next.Remove(t.Context(), sessionID))
	if !s.leaderAccepts(oldProof) {
		t.Fatal("the old leader has stopped serving too early for this test")
	}
}

// TestDeposedLeader checks that a proxy returns no stale value from a leader that does not know yet that it is deposed.
// The first follower is the proxy's witness.
func TestDeposedLeader(t *testing.T) {
	for name, c := range map[string]struct {
		next      int           // the follower that becomes the leader
		roundTrip time.Duration // between the proxy and the followers, after the election
	}{
		"the witness leads":                  {0, rtt},
		"the witness follows the new leader": {1, rtt},
		"the witness is late":                {0, 10 * rtt},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := startSite(t, options{})
			s.wantReads(1)
			s.depose(s.followers[c.next])
			s.setRoundTrip(c.roundTrip, s.followers...)
			if err := s.proxy.Have(t.Context(), sessionID); err != wire.NotOK {
				t.Errorf("got %v for a session that was removed, want NotOK", err)
			}
		})
	}
}

// TestHeldResponseKeepsItsData checks a read whose response waits for the witness, while the connection to the leader
// takes its buffer back (see package poison).
func TestHeldResponseKeepsItsData(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const value = "the session of one user"
		s := startSite(t, options{})
		testutil.OK(t, s.proxy.Add(t.Context(), sessionID, []byte(value), time.Hour))
		s.wantReads(1)
		s.setRoundTrip(rtt*5/4, s.followers...)
		trips := roundTrips(func() {
			got, err := s.proxy.Get(t.Context(), sessionID)
			testutil.OK(t, err)
			if string(got) != value {
				t.Error("the proxy has returned other data than the leader")
			}
		})
		if trips <= 1 || trips >= 2 {
			t.Errorf("the read took %.2f round trips, so the leader's response was not held and then used", trips)
		}
	})
}

// TestProofNeedsAQuorum checks that a proof loses its value when the cluster grows within the proof's term.
func TestProofNeedsAQuorum(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		proof := s.proofOf(s.followers[0])
		fourth := s.cluster.Add("n4", func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{s.leader.Config.Peer}
		})
		fourth.Start()
		fourth.Voters("n1", "n2", "n3", "n4")
		if s.leaderAccepts(proof) {
			t.Error("the leader takes two of four voters for a quorum")
		}
		testutil.OK(t, fourth.Leave(t.Context(), func() {}))
		if !s.leaderAccepts(proof) {
			t.Error("the leader does not accept the proof with three voters either")
		}
	})
}

func TestLeaderChecksTheProof(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s, other := startSite(t, options{}), startSite(t, options{})
		good := s.proofOf(s.followers[0])
		if !s.leaderAccepts(good) {
			t.Fatal("the leader does not accept its follower's proof")
		}
		for name, p := range map[string]witness.Proof{
			"an earlier term": {Term: good.Term - 1, Follower: good.Follower},
			"a later term":    {Term: good.Term + 1, Follower: good.Follower},
			"another cluster": {Term: good.Term, Follower: other.proofOf(other.followers[0]).Follower},
		} {
			if s.leaderAccepts(p) {
				t.Errorf("the leader accepts a proof of %s", name)
			}
		}
		testutil.OK(t, s.followers[0].Leave(t.Context(), func() {}))
		if s.leaderAccepts(good) {
			t.Error("the leader accepts the proof of a removed node")
		}
	})
}

func TestOnlyFollowersGiveProofs(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		if !s.proofOf(s.leader).IsZero() {
			t.Error("the leader gives a proof")
		}
		s.followers[0].Isolate()
		testutil.Eventually(t, "a node without a leader gives no proof", func() bool {
			return s.proofOf(s.followers[0]).IsZero()
		})
	})
}

// TestProofHoldsForOneRead checks that ordinary reads do not share the store call of a PROVEN read.
func TestProofHoldsForOneRead(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		proof, conn := s.proofOf(s.followers[0]), s.dial(s.leader)
		s.read() // Renew the lease of the access rules, without which no requests are combined.
		done := make(chan time.Time, 3)
		send := func(op wire.Op, payload []byte) {
			_, err := conn.Start(op, payload, func([]byte, error) { done <- time.Now() })
			testutil.OK(t, err)
		}
		send(wire.OpHave, sessionID) // The next two requests queue up behind this request.
		send(witness.OpProven, proven(proof, wire.OpHave))
		send(wire.OpHave, sessionID)
		<-done
		if second, third := <-done, <-done; third.Sub(second) < rtt {
			t.Error("an ordinary read had no quorum check of its own")
		}
	})
}

func TestInvalidProvenRequests(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		proof := s.proofOf(s.followers[0])
		for _, op := range []wire.Op{wire.OpRemove, codec.OpOnce, codec.OpWatch, witness.OpProven, 0xffff} {
			response, err := s.dial(s.leader).Do(t.Context(), witness.OpProven, proven(proof, op))
			testutil.OK(t, err)
			if got := wire.ParseStatus(response); got != wire.UnknownRequest {
				t.Errorf("operation %d: got %v, want UnknownRequest", op, got)
			}
		}
		for name, payload := range map[string][]byte{
			"truncated":  proof.Append(nil),
			"zero proof": proven(witness.Proof{}, wire.OpGet),
			"too long":   append(proven(proof, wire.OpGet), make([]byte, wire.MaxPayload)...),
		} {
			if _, err := s.dial(s.leader).Do(t.Context(), witness.OpProven, payload); err == nil {
				t.Errorf("%s: the connection has stayed open", name)
			}
		}
	})
}

// TestLeaseStartsAtTheLastAcknowledgment checks that Raft's traffic does not let a leader without a quorum use the
// access rules for longer than their lease.
func TestLeaseStartsAtTheLastAcknowledgment(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{})
		testutil.OK(t, s.proxy.Close())
		synctest.Sleep(access.Lease)
		user := s.leader.AccessGuard().Relayed("user", "")
		s.leader.Isolate()

		synctest.Sleep(access.Lease / 4)
		trips := roundTrips(func() { user.Recent() })
		if _, isLeased := user.Current(); !isLeased || trips > 0 {
			t.Fatalf("the acknowledgments have not renewed the lease after %.1f round trips", trips)
		}
		synctest.Sleep(access.Lease * 3 / 4)
		if _, isLeased := user.Current(); isLeased {
			t.Error("the lease has outlasted the last acknowledgment by more than access.Lease")
		}
	})
}

// TestLeaseNeedsAQuorum checks that the acknowledgments of one follower of four do not renew the access rules' lease.
func TestLeaseNeedsAQuorum(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := startSite(t, options{nodes: 5})
		testutil.OK(t, s.proxy.Close())
		user := s.leader.AccessGuard().Relayed("user", "")
		for _, n := range s.followers[1:] {
			n.Isolate()
		}
		for range 8 {
			user.Current() // Each use may start a renewal.
			synctest.Sleep(access.Lease / 8)
		}
		if _, isLeased := user.Current(); isLeased {
			t.Error("two of five voters have renewed the lease")
		}
	})
}
