package raftstore_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// withoutRaceDetector runs a test that changes a member's address, in a synctest bubble (with a fake clock). Under the
// race detector it skips the test, because hashicorp/raft has a harmless data race on address changes (see package
// raftnode).
func withoutRaceDetector(t *testing.T, test func(*testing.T)) {
	if testutil.Raced() {
		t.Skip("hashicorp/raft has a data race when a member's address changes")
	}
	testutil.Bubble(t, test)
}

// swapAddresses swaps the peer addresses of two stopped nodes and clears their -cluster lists.
func swapAddresses(a, b *testcluster.Node) {
	a.Config.Peer, b.Config.Peer = b.Config.Peer, a.Config.Peer
	a.Config.Cluster, b.Config.Cluster = nil, nil
}

// waitForAddresses waits until the leader's member list has the configured peer address of every running node.
func waitForAddresses(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, n := range c.Running() {
		there := func(m raftstore.Member) bool { return m.Address == n.Config.Peer }
		testutil.Until(t, func() error { return hasMember(c.Leader(), n.Config.Name, there) })
	}
}

// TestAloneAtAnothersAddress checks that a node restarted at another voter's address does not count itself as that
// voter. If it did, it would have two of three votes and elect itself. Its log entries could then conflict with other
// nodes' entries of the same term.
func TestAloneAtAnothersAddress(t *testing.T) { withoutRaceDetector(t, testAloneAtAnothersAddress) }

func testAloneAtAnothersAddress(t *testing.T) {
	said := make(map[string]*testutil.Buffer)
	c := testcluster.Start(t, 3, func(cfg *raftstore.Config) {
		said[cfg.Name] = new(testutil.Buffer)
		cfg.Logger = slog.New(slog.NewTextHandler(said[cfg.Name], nil))
	})
	add(t, c.Leader().Store, 1)
	c.Agree()
	nodes := c.Running()
	c.Stop()
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	swapAddresses(n1, n2)
	usual := n2.Config.Heartbeat
	n2.Config.Heartbeat = 100 * time.Millisecond // start elections frequently
	n2.Start()
	term := n2.Status().Term
	testutil.Eventually(t, "the node has started five elections", func() bool {
		return strings.Count(said[n2.Config.Name].String(), "restarting election") >= 5
	})
	if st := n2.Status(); st.Term != term || st.Role == raftstore.RoleLeader {
		t.Fatalf("%s is %v in term %d, want a non-leader in term %d", st.Node, st.Role, st.Term, term)
	}
	n2.Stop()
	n2.Config.Heartbeat = usual
	swapAddresses(n1, n2)
	n1.Start()
	n3.Start()
	add(t, c.Leader().Store, 2)
	n2.Start()
	wantSession(t, n2.Store, 2)
	c.Agree()
}

// TestSwappedAddresses checks that a cluster keeps its data and serves requests after two of its three nodes have
// swapped addresses.
func TestSwappedAddresses(t *testing.T) { withoutRaceDetector(t, testSwappedAddresses) }

func testSwappedAddresses(t *testing.T) {
	c := testcluster.Start(t, 3)
	add(t, c.Leader().Store, 1)
	nodes := c.Running()
	c.Stop()
	swapAddresses(nodes[0], nodes[1])
	c.Start()
	waitForAddresses(t, c)
	for i, n := range nodes {
		add(t, n.Store, 2+i)
	}
	for _, n := range nodes {
		for i := range 4 {
			wantSession(t, n.Store, 1+i)
		}
	}
	c.Agree()
}

// TestSwappedAddressesWithThirdNodeDown checks that two nodes that have swapped addresses find each other while the
// third node is down and cannot tell them the new addresses.
func TestSwappedAddressesWithThirdNodeDown(t *testing.T) {
	withoutRaceDetector(t, testSwappedAddressesWithThirdNodeDown)
}

func testSwappedAddressesWithThirdNodeDown(t *testing.T) {
	c := testcluster.Start(t, 3)
	nodes := c.Running()
	add(t, c.Leader().Store, 1)
	for _, n := range nodes {
		testutil.Eventually(t, "the node knows a leader", func() bool { return n.Status().Leader != "" })
	}
	c.Agree()
	c.Stop()
	swapAddresses(nodes[0], nodes[1])
	nodes[0].Start()
	nodes[1].Start()
	waitForAddresses(t, c)
	add(t, nodes[0].Store, 2)
	wantSession(t, nodes[1].Store, 1)
	nodes[2].Start()
	wantSession(t, nodes[2].Store, 2)
	c.Agree()
}

// TestAddressIsGivenBack checks that a cluster recovers when a node temporarily uses the address of a stopped node, and
// both then return to their original addresses.
func TestAddressIsGivenBack(t *testing.T) { withoutRaceDetector(t, testAddressIsGivenBack) }

func testAddressIsGivenBack(t *testing.T) {
	c := testcluster.Start(t, 3)
	l := c.Leader()
	a, b := c.Others(l)[0], c.Others(l)[1]
	add(t, l.Store, 1)
	a.Stop()
	b.Stop()
	swapAddresses(a, b)
	b.Start()
	waitForAddresses(t, c)
	add(t, b.Store, 2)
	b.Stop()
	swapAddresses(a, b)
	a.Start()
	b.Start()
	waitForAddresses(t, c)
	wantSession(t, a.Store, 2)
	wantSession(t, b.Store, 2)
	c.Agree()
}

// TestAdvertisingAnotherMembersAddress checks that the cluster does not believe a node that wrongly advertises another
// member's address. If the node becomes the leader, it must hand over leadership, because it is unreachable at the
// advertised address.
func TestAdvertisingAnotherMembersAddress(t *testing.T) {
	withoutRaceDetector(t, testAdvertisingAnotherMembersAddress)
}

func testAdvertisingAnotherMembersAddress(t *testing.T) {
	c := testcluster.Start(t, 3)
	add(t, c.Leader().Store, 1)
	n, other := c.Running()[0], c.Running()[1]
	n.Stop()
	n.Config.Cluster, n.Config.Advertise = nil, other.Config.Peer
	n.Start()
	c.Agree()
	testcluster.Eventually(t, func() error {
		return c.Leader().Transfer(ctxFor(t, time.Second), n.Config.Name)
	})
	testutil.Eventually(t, "the node with the wrong address gives up leadership", func() bool {
		return c.Leader() != n
	})
	for i, m := range c.Running() {
		add(t, m.Store, 2+i)
	}
	waitForMember(t, other, other.Config.Name, "at its own address", func(m raftstore.Member) bool {
		return m.Address == other.Config.Peer
	})
}

// TestReturnToForgottenAddress checks that a node can rejoin its cluster at its old address after a long downtime.
// During the downtime, another node uses that address, and all other nodes move. So the cluster has no address for the
// returning node, and the returning node has only outdated addresses for the cluster.
func TestReturnToForgottenAddress(t *testing.T) {
	withoutRaceDetector(t, testReturnToForgottenAddress)
}

func testReturnToForgottenAddress(t *testing.T) {
	c := testcluster.Start(t, 3)
	add(t, c.Leader().Store, 1)
	nodes := c.Running()
	a, b, back := nodes[0], nodes[1], nodes[2]
	first, second, third := a.Config.Peer, b.Config.Peer, back.Config.Peer
	for _, n := range nodes {
		n.Config.Cluster = nil
	}
	back.Stop()
	b.Stop()
	b.Config.Peer = third
	b.Start()
	waitForAddresses(t, c)
	add(t, a.Store, 2)
	a.Stop()
	b.Stop()
	a.Config.Peer, b.Config.Peer = second, first
	a.Start()
	b.Start()
	waitForAddresses(t, c)
	back.Start()
	waitForAddresses(t, c)
	wantSession(t, back.Store, 2)
	c.Agree()
}

// blackholeNetwork is a Network that simulates unreachable hosts. Dialing an address that is listed in its gone field
// blocks until the context is done.
type blackholeNetwork struct {
	raftstore.Network
	gone map[string]bool
}

func (n blackholeNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.gone[address] {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.Network.Dial(ctx, address)
}

// moveAll gives each stopped node a new peer address and a -cluster list of all the new addresses. Connections to the
// old addresses hang.
func moveAll(t *testing.T, nodes []*testcluster.Node) {
	t.Helper()
	gone := map[string]bool{}
	var list []raftstore.Node
	for _, n := range nodes {
		gone[n.Config.Peer] = true
		n.Config.Peer = testcluster.FreeAddress(t)
		list = append(list, raftstore.Node{Name: n.Config.Name, Address: n.Config.Peer})
	}
	for _, n := range nodes {
		n.Config.Cluster, n.Config.Join = list, nil
		n.Config.Network = blackholeNetwork{n.Config.Network, gone}
	}
}

// TestAllAddressesChange checks that a cluster recovers when all nodes restart at new addresses, as containers do, with
// an updated -cluster list.
func TestAllAddressesChange(t *testing.T) { withoutRaceDetector(t, testAllAddressesChange) }

func testAllAddressesChange(t *testing.T) {
	c := testcluster.Start(t, 5)
	add(t, c.Leader().Store, 1)
	c.Agree()
	nodes := c.Running()
	for range 2 {
		for _, n := range nodes {
			n.Stop()
		}
		moveAll(t, nodes)
		for _, n := range nodes {
			n.Start()
		}
		waitForAddresses(t, c)
	}
	for _, n := range nodes {
		wantSession(t, n.Store, 1)
	}
	c.Agree()
}

// TestAllAddressesChangeWhileOneJoins checks that a cluster recovers when all nodes change addresses just after a new
// node was admitted, before the new node has received any log entries.
func TestAllAddressesChangeWhileOneJoins(t *testing.T) {
	withoutRaceDetector(t, testAllAddressesChangeWhileOneJoins)
}

func testAllAddressesChangeWhileOneJoins(t *testing.T) {
	l := newLinks()
	c := testcluster.Start(t, 3, l.install)
	add(t, c.Leader().Store, 1)
	l.sever(func(_, to string, kind byte) bool { return kind == linkRaft && to == "n4" })
	n4 := startNode(t, c, "n4", l.install, func(cfg *raftstore.Config) {
		cfg.Join = []string{c.Nodes["n1"].Config.Peer}
	})
	testcluster.Eventually(t, func() error {
		b, err := os.ReadFile(filepath.Join(n4.Config.Dir, "node.json"))
		if err == nil && !strings.Contains(string(b), `"admitted"`) {
			err = errors.New("n4 has not been admitted")
		}
		return err
	})
	nodes := c.Running()
	for _, n := range nodes {
		n.Stop()
	}
	l.sever(uncut)
	moveAll(t, nodes)
	for _, n := range nodes[:3] {
		n.Start()
	}
	waitForAddresses(t, c)
	n4.Start() // n4 must rejoin, although the cluster has forgotten its address
	n4.Voters("n1", "n2", "n3", "n4")
	wantSession(t, n4.Store, 1)
}
