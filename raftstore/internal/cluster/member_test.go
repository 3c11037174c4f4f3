package cluster_test

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

func TestStandaloneNodesBecomeOneCluster(t *testing.T) {
	testutil.Bubble(t, testStandaloneNodesBecomeOneCluster)
}

func testStandaloneNodesBecomeOneCluster(t *testing.T) {
	c := testcluster.New(t)
	n1, n2, n3 := rafttest.StartNode(t, c, "n1"), rafttest.StartNode(t, c, "n2"), rafttest.StartNode(t, c, "n3")
	rafttest.Add(t, n1.Store, 1)
	rafttest.Add(t, n3.Store, 2)
	rafttest.MustJoin(t, n2, n1, false)
	err := n3.Join(rafttest.Ctx(t), []string{n2.Config.Peer}, false)
	if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), "1 sessions") {
		t.Fatalf("a node with a session joined: %v", err)
	}
	rafttest.WantSession(t, n3.Store, 2)
	rafttest.MustJoin(t, n3, n2, true)
	n1.Voters("n1", "n2", "n3")
	rafttest.WantSession(t, n3.Store, 1)
	rafttest.WantNoSession(t, n3.Store, 2)
	// Restarting with the original standalone configuration must not change the membership.
	for _, n := range []*testcluster.Node{n2, n3} {
		n.Restart()
	}
	n3.Voters("n1", "n2", "n3")
	rafttest.WantSession(t, n3.Store, 1)
}

func TestJoinRefusals(t *testing.T) { testutil.Bubble(t, testJoinRefusals) }

func testJoinRefusals(t *testing.T) {
	c := testcluster.New(t)
	n1, n2 := rafttest.StartNode(t, c, "n1"), rafttest.StartNode(t, c, "n2")
	c.Leader()
	for name, at := range map[string]string{
		"itself":      n2.Config.Peer,
		"nobody":      testcluster.FreeAddress(t),
		"no address":  "somewhere",
		"no host":     ":9001",
		"unspecified": "0.0.0.0:9001",
	} {
		if err := n2.Join(rafttest.CtxFor(t, 5*time.Second), []string{at}, false); err == nil {
			t.Errorf("joined through %s", name)
		}
	}
	rafttest.Add(t, n2.Store, 1) // the node still serves after the failed joins
	twin := c.Add("twin", func(cfg *raftstore.Config) {
		cfg.Name, cfg.Peer = "n1", testcluster.FreeAddress(t)
	})
	twin.Start()
	err := twin.Join(rafttest.Ctx(t), []string{n1.Config.Peer}, false)
	if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), "n1") {
		t.Fatalf("a node took a name that is in use: %v", err)
	}
}

// TestTwinOfAMember checks that a process on another machine cannot replace a member by using the member's name and
// advertised address.
func TestTwinOfAMember(t *testing.T) { testutil.Bubble(t, testTwinOfAMember) }

func testTwinOfAMember(t *testing.T) {
	c := testcluster.Start(t, 3)
	leader := c.Leader()
	member := c.Others(leader)[0]
	twin := c.Add("twin", func(cfg *raftstore.Config) {
		cfg.Name, cfg.Peer, cfg.Advertise = member.Config.Name, testcluster.FreeAddress(t), member.Config.Peer
		cfg.Join = []string{leader.Config.Peer}
	})
	twin.Start()
	testutil.Until(t, func() error {
		if why := twin.Status().Reason; !strings.Contains(why, "is already running at") {
			return errors.New("unexpected reason: " + why)
		}
		return nil
	})
	rafttest.Add(t, member.Store, 1)
	leader.Voters("n1", "n2", "n3")
}

// TestCopyOfAMember checks that a new, empty node at another address cannot replace a member by using the member's
// name. This must hold even while the member restarts, or if the member is a leader that cannot reach its own address.
func TestCopyOfAMember(t *testing.T) { testutil.Bubble(t, testCopyOfAMember) }

func testCopyOfAMember(t *testing.T) {
	c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.Network = noHairpinNetwork{cfg.Network, cfg.Peer} })
	leader := c.Leader()
	member := c.Others(leader)[0]
	was := rafttest.ID(member.Store)
	var copies []*testcluster.Node
	for _, of := range []*testcluster.Node{leader, member} {
		n := c.Add("copy of "+of.Config.Name, func(cfg *raftstore.Config) {
			cfg.Name, cfg.Peer, cfg.Join = of.Config.Name, testcluster.FreeAddress(t), []string{leader.Config.Peer}
		})
		n.Start()
		copies = append(copies, n)
	}
	refused := func(n *testcluster.Node, want string) {
		t.Helper()
		testutil.Until(t, func() error {
			if why := n.Status().Reason; !strings.Contains(why, want) {
				return errors.New("unexpected reason: " + why)
			}
			return nil
		})
	}
	refused(copies[0], "is already running at")
	refused(copies[1], "is already running at")
	member.Stop()
	refused(copies[1], "may come back")
	member.Start()
	refused(copies[1], "is already running at")
	leader.Voters("n1", "n2", "n3")
	rafttest.Add(t, member.Store, 1)
	if rafttest.ID(member.Store) != was {
		t.Errorf("the member was %s and is %s", was, rafttest.ID(member.Store))
	}
}

// noHairpinNetwork is the Network of a node that cannot connect to its own address.
type noHairpinNetwork struct {
	raftstore.Network
	own string
}

func (n noHairpinNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address == n.own {
		return nil, errors.New("cannot connect to own address")
	}
	return n.Network.Dial(ctx, address)
}

// TestAdmissionIsNotCommitted checks that a join succeeds even if a partitioned leader admits the node and never
// commits the change. The next leader does not know the node, but the node must not conclude that it was removed.
func TestAdmissionIsNotCommitted(t *testing.T) { testutil.Bubble(t, testAdmissionIsNotCommitted) }

func testAdmissionIsNotCommitted(t *testing.T) {
	l := rafttest.NewLinks()
	c := testcluster.Start(t, 3, l.Install, func(cfg *raftstore.Config) {
		if cfg.Name == "n1" {
			cfg.Heartbeat = 10 * time.Second // a long heartbeat keeps the leader in office after the partition
		}
	})
	old := c.Nodes["n1"]
	others := c.Others(old)
	rafttest.MakeLeader(t, old)
	l.Sever(func(from, to string, _ byte) bool {
		apart := func(name string) bool { return name == old.Config.Name || name == "n4" }
		return apart(from) != apart(to)
	})
	n4 := rafttest.StartNode(t, c, "n4", l.Install, func(cfg *raftstore.Config) {
		cfg.Join = []string{old.Config.Peer}
	})
	rafttest.WaitForMember(t, n4, "n4", "in its log", func(raftstore.Member) bool { return true })
	testcluster.Eventually(t, func() error { return rafttest.CheckAnyLeads(others...) })
	l.Sever(rafttest.Uncut)
	testcluster.Eventually(t, func() error {
		if err := n4.Err(); err != nil {
			t.Fatal(err)
		}
		return rafttest.HasMember(others[0], "n4", func(m raftstore.Member) bool { return m.Voter })
	})
	rafttest.Add(t, n4.Store, 1)
}

func TestFourthJoinsAndLeaves(t *testing.T) { testutil.Bubble(t, testFourthJoinsAndLeaves) }

func testFourthJoinsAndLeaves(t *testing.T) {
	c := testcluster.Start(t, 3)
	first := c.Leader()
	rafttest.Add(t, first.Store, 1)
	n4 := rafttest.StartNode(t, c, "n4", func(cfg *raftstore.Config) { cfg.Join = []string{first.Config.Peer} })
	first.Voters("n1", "n2", "n3", "n4")
	rafttest.WantSession(t, n4.Store, 1)
	rafttest.MakeLeader(t, n4)
	rafttest.MustLeave(t, n4)
	<-n4.Done()
	if err := n4.Err(); !errors.Is(err, raftstore.ErrLeft) {
		t.Fatalf("after leaving: %v", err)
	}
	first.Voters("n1", "n2", "n3")
	err := rafttest.AskToLeave(rafttest.CtxFor(t, testutil.Timeout), first.Store, rafttest.ID(n4.Store))
	if err != nil {
		t.Errorf("retried leave request: %v", err)
	}
	err = rafttest.AskToLeave(rafttest.CtxFor(t, testutil.Timeout), first.Store, "n4/another")
	if !errors.Is(err, raftstore.ErrRefused) {
		t.Errorf("leave request with another ID: got %v, want ErrRefused", err)
	}
	rafttest.NotifyRemoved(n4.Store) // simulate a removal notice that races with Leave
	n4.Stop()
	if _, err := raftstore.Open(n4.Config); !errors.Is(err, raftstore.ErrLeft) {
		t.Fatalf("a node that left started again: %v", err)
	}
	// With an empty data directory, the node may join again.
	testutil.OK(t, os.RemoveAll(n4.Config.Dir))
	n4.Start()
	first.Voters("n1", "n2", "n3", "n4")
	rafttest.WantSession(t, n4.Store, 1)
}

func TestRemoveDeadNode(t *testing.T) { testutil.Bubble(t, testRemoveDeadNode) }

func testRemoveDeadNode(t *testing.T) {
	c := testcluster.Start(t, 3)
	rafttest.Add(t, c.Leader().Store, 1)
	dead := c.Followers()[0]
	dead.Stop()
	other := c.Running()[0]
	if err := other.RemoveNode(rafttest.Ctx(t), "nobody"); !errors.Is(err, raftstore.ErrRefused) {
		t.Fatalf("removed a node that does not exist: %v", err)
	}
	testutil.OK(t, other.RemoveNode(rafttest.Ctx(t), dead.Config.Name))
	var left []string
	for _, n := range c.Running() {
		left = append(left, n.Config.Name)
	}
	other.Voters(left...)
	// The removed node learns of its removal after it restarts.
	dead.Start()
	<-dead.Done()
	if err := dead.Err(); !errors.Is(err, raftstore.ErrRemoved) {
		t.Fatalf("removed node: got %v, want ErrRemoved", err)
	}
	dead.Stop()
	if _, err := raftstore.Open(dead.Config); !errors.Is(err, raftstore.ErrRemoved) {
		t.Fatalf("a removed node started again: %v", err)
	}
	testutil.OK(t, os.RemoveAll(dead.Config.Dir))
	dead.Start() // The node uses its -cluster list to find the existing cluster, and joins it.
	other.Voters("n1", "n2", "n3")
	rafttest.WantSession(t, dead.Store, 1)
}

func TestRemoveRunningNode(t *testing.T) { testutil.Bubble(t, testRemoveRunningNode) }

func testRemoveRunningNode(t *testing.T) {
	c := testcluster.Start(t, 3)
	leader := c.Leader()
	gone, other := c.Others(leader)[0], c.Others(leader)[1]
	if err := other.RemoveNode(rafttest.Ctx(t), gone.Config.Name); !errors.Is(err, raftstore.ErrRefused) {
		t.Errorf("removal of a live node via a follower: got %v, want ErrRefused", err)
	}
	testutil.OK(t, leader.RemoveNode(rafttest.Ctx(t), gone.Config.Name))
	<-gone.Done()
	if err := gone.Err(); !errors.Is(err, raftstore.ErrRemoved) {
		t.Fatal(err)
	}
	if err := gone.Have(rafttest.CtxFor(t, time.Second), rafttest.SessionID(1)); err == nil {
		t.Fatal("a removed node served a read")
	}
	// Simulate a removed node that sends a membership request before it learns of its removal.
	err := rafttest.RemoveAs(rafttest.Ctx(t), leader.Store, rafttest.ID(gone.Store), other.Config.Name)
	if !errors.Is(err, raftstore.ErrRefused) {
		t.Errorf("removal requested by a removed node: got %v, want ErrRefused", err)
	}
	leader.Voters(leader.Config.Name, other.Config.Name)
}

// TestWipedNodeJoinsAgain checks that a node that has lost its disk joins as a new server. It must not resume as the
// old voter, because it has lost the entries that it acknowledged.
func TestWipedNodeJoinsAgain(t *testing.T) { testutil.Bubble(t, testWipedNodeJoinsAgain) }

func testWipedNodeJoinsAgain(t *testing.T) {
	c := testcluster.Start(t, 3)
	for i := range 20 {
		rafttest.Add(t, c.Leader().Store, i)
	}
	wiped := c.Followers()[0]
	wiped.Stop()
	testutil.OK(t, os.RemoveAll(wiped.Config.Dir))
	others := c.Running()
	others[0].Stop()
	wiped.Start()
	// Requests must fail: only one of three nodes is up with its data, and the wiped node must not count towards a
	// quorum.
	if err := wiped.Have(rafttest.CtxFor(t, 3*time.Second), rafttest.SessionID(1)); err == nil {
		t.Fatal("a wiped node counted towards a quorum")
	}
	if st := wiped.Status(); st.Role != raftstore.RoleJoining {
		t.Fatalf("got role %s, want joining", st.Role)
	}
	others[0].Start()
	others[0].Voters("n1", "n2", "n3")
	for i := range 20 {
		rafttest.WantSession(t, wiped.Store, i)
	}
}

func TestNewAddress(t *testing.T) { rafttest.WithoutRaceDetector(t, testNewAddress) }

func testNewAddress(t *testing.T) {
	c := testcluster.Start(t, 3)
	rafttest.Add(t, c.Leader().Store, 1)
	moved := c.Followers()[0]
	moved.Stop()
	moved.Config.Cluster = nil
	moved.Config.Peer = testcluster.FreeAddress(t)
	moved.Start()
	testutil.Until(t, func() error {
		return rafttest.HasMember(c.Leader(), moved.Config.Name, func(m raftstore.Member) bool {
			return m.Address == moved.Config.Peer && m.Role == raftstore.RoleFollower
		})
	})
	rafttest.WantSession(t, moved.Store, 1)
	c.Agree()
}

func TestStandaloneNodeGetsAPeerPort(t *testing.T) {
	testutil.Bubble(t, testStandaloneNodeGetsAPeerPort)
}

func testStandaloneNodeGetsAPeerPort(t *testing.T) {
	c := testcluster.New(t)
	n1 := c.Add("n1", func(*raftstore.Config) {})
	n1.Start()
	rafttest.Add(t, n1.Store, 1)
	n1.Stop()
	n1.Config.Peer = testcluster.FreeAddress(t)
	n1.Start()
	n2 := rafttest.StartNode(t, c, "n2", func(cfg *raftstore.Config) { cfg.Join = []string{n1.Config.Peer} })
	n1.Voters("n1", "n2")
	rafttest.WantSession(t, n2.Store, 1)
}

func TestLeaveBeforeJoining(t *testing.T) { testutil.Bubble(t, testLeaveBeforeJoining) }

func testLeaveBeforeJoining(t *testing.T) {
	c := testcluster.New(t)
	n := rafttest.StartNode(t, c, "n1", func(cfg *raftstore.Config) { cfg.Join = []string{testcluster.FreeAddress(t)} })
	err := n.Leave(rafttest.CtxFor(t, 5*time.Second), nil)
	if !errors.Is(err, raftstore.ErrRefused) || !strings.Contains(err.Error(), "not a member of a cluster yet") {
		t.Errorf("got %v", err)
	}
}

func TestMemberNeedsItsPeerPort(t *testing.T) { testutil.Bubble(t, testMemberNeedsItsPeerPort) }

func testMemberNeedsItsPeerPort(t *testing.T) {
	c := testcluster.Start(t, 3)
	n := c.Followers()[0]
	n.Stop()
	cfg := n.Config
	cfg.Cluster, cfg.Peer = nil, ""
	_, err := raftstore.Open(cfg)
	var bad *raftstore.ConfigError
	if !errors.As(err, &bad) || bad.Setting != "Peer" || !strings.Contains(err.Error(), "n1, n2, n3") {
		t.Fatalf("a member without a peer port: %v", err)
	}
	n.Start() // the node must still start after the failed Open
	c.Agree()
}

// TestAddressOfAnotherCluster checks that two clusters do not interfere when an address moves from one to the other.
// The first cluster keeps dialing the address, and the second cluster must be unaffected.
func TestAddressOfAnotherCluster(t *testing.T) { testutil.Bubble(t, testAddressOfAnotherCluster) }

func testAddressOfAnotherCluster(t *testing.T) {
	a := testcluster.Start(t, 3)
	rafttest.Add(t, a.Leader().Store, 1)
	gone := a.Followers()[0]
	gone.Stop()

	b := testcluster.New(t)
	b1 := rafttest.StartNode(t, b, "b1", func(cfg *raftstore.Config) { cfg.Peer = gone.Config.Peer })
	b2 := rafttest.StartNode(t, b, "b2", func(cfg *raftstore.Config) { cfg.Join = []string{b1.Config.Peer} })
	b1.Voters("b1", "b2")
	for i := range 5 {
		rafttest.Add(t, b1.Store, 100+i)
	}
	// Hold elections in the first cluster, so that it has the higher term and keeps dialing the reused address.
	for range 3 {
		l := a.Leader()
		testcluster.Eventually(t, func() error { return l.Transfer(rafttest.Ctx(t), "") })
		rafttest.Add(t, a.Leader().Store, int(time.Now().UnixNano()))
	}
	for i := range 5 {
		rafttest.WantSession(t, b2.Store, 100+i)
	}
	rafttest.WantNoSession(t, b1.Store, 1)
	b1.Voters("b1", "b2")
}

// TestChangesBeforeJoining checks that a node that is waiting to be admitted refuses membership changes and leadership
// transfers, and that its status gives the reason for waiting in one line.
func TestChangesBeforeJoining(t *testing.T) { testutil.Bubble(t, testChangesBeforeJoining) }

func testChangesBeforeJoining(t *testing.T) {
	c := testcluster.New(t)
	n := rafttest.StartNode(t, c, "n1", func(cfg *raftstore.Config) {
		cfg.Join = []string{testcluster.FreeAddress(t), testcluster.FreeAddress(t)}
	})
	for name, change := range map[string]func(context.Context) error{
		"remove":   func(ctx context.Context) error { return n.RemoveNode(ctx, "n2") },
		"transfer": func(ctx context.Context) error { return n.Transfer(ctx, "") },
		"leave":    func(ctx context.Context) error { return n.Leave(ctx, nil) },
	} {
		if err := change(rafttest.CtxFor(t, time.Minute)); !errors.Is(err, raftstore.ErrRefused) {
			t.Errorf("%s: %v", name, err)
		}
	}
	testcluster.Eventually(t, func() error {
		if reason := n.Status().Reason; strings.Count(reason, "; ") != 1 || strings.Contains(reason, "\n") {
			return errors.New("the reason is " + reason)
		}
		return nil
	})
}

// TestChangesWithoutALeader checks that membership changes and leadership transfers fail with ErrNoLeader, well before
// the caller's deadline, if there is no leader.
func TestChangesWithoutALeader(t *testing.T) { testutil.Bubble(t, testChangesWithoutALeader) }

func testChangesWithoutALeader(t *testing.T) {
	c := testcluster.Start(t, 3)
	left := c.Nodes["n1"]
	c.Stop()
	// Shorten the heartbeat timeout, which also shortens how long requests wait for a leader.
	left.Config.Heartbeat = 100 * time.Millisecond
	left.Start()
	for name, change := range map[string]func(context.Context) error{
		"remove":   func(ctx context.Context) error { return left.RemoveNode(ctx, "nobody") },
		"transfer": func(ctx context.Context) error { return left.Transfer(ctx, "") },
		"leave":    func(ctx context.Context) error { return left.Leave(ctx, nil) },
	} {
		ctx := rafttest.CtxFor(t, 2*time.Minute)
		if err := change(ctx); !errors.Is(err, raftstore.ErrNoLeader) || ctx.Err() != nil {
			t.Errorf("%s: got %v, want ErrNoLeader; context error: %v", name, err, ctx.Err())
		}
	}
}
