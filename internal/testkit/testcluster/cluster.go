// Package testcluster runs a raftstore cluster inside a test. A test starts the nodes together or adds them one by one,
// stops and restarts them, cuts them off from each other, and compares their states.
//
// Run cluster tests in [testutil.Bubble]: the nodes then use its fake clock and in-memory network. Outside a bubble,
// as in benchmarks, they use TCP on the loopback.
package testcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/memnet"
	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A Cluster is a set of nodes on one network.
type Cluster struct {
	t      testing.TB
	dir    string
	fabric *fabric
	Nodes  map[string]*Node
}

// A Node is one member, running or not.
type Node struct {
	*raftstore.Store // nil while it does not run
	Config           raftstore.Config
	c                *Cluster
}

// New makes an empty cluster.
func New(t testing.TB) *Cluster {
	t.Helper()
	c := &Cluster{t: t, dir: t.TempDir(), fabric: newFabric(testutil.NetworkOf(t)), Nodes: map[string]*Node{}}
	t.Cleanup(func() { c.Stop() })
	return c
}

// Start makes n nodes n1, n2, … of one static cluster, starts them and waits until they all vote and have a leader.
func Start(t testing.TB, n int, change ...func(*raftstore.Config)) *Cluster {
	t.Helper()
	c := New(t)
	var members []raftstore.Node
	for i := range n {
		members = append(members, raftstore.Node{Name: fmt.Sprintf("n%d", i+1), Address: FreeAddress(t)})
	}
	for _, m := range members {
		node := c.Add(m.Name, func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Cluster = m.Address, members
			for _, f := range change {
				f(cfg)
			}
		})
		node.Start()
	}
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	c.Leader()
	for _, n := range c.Running() { // each node must know all voters, and have applied its own promotion
		n.Voters(names...)
		testutil.Eventually(t, "it has joined", func() bool { return n.Status().Role != raftstore.RoleJoining })
	}
	return c
}

// Add makes a node and does not start it. Its settings are those of a single node without a peer port; change alters
// them.
func (c *Cluster) Add(name string, change func(*raftstore.Config)) *Node {
	cfg := raftstore.Config{
		Dir:     filepath.Join(c.dir, name),
		Name:    name,
		Network: Network{c.fabric, name},
		Logger:  c.logger(name),
		// Long, since several nodes share a machine that may be busy, with the race detector on. A test that waits
		// for it may have a shorter one.
		Heartbeat: 3 * time.Second,
		// Small, since each node allocates a part of that at its start.
		DiskReserve: 1 << 20,
	}
	change(&cfg)
	n := &Node{Config: cfg, c: c}
	c.Nodes[name] = n
	return n
}

func (c *Cluster) logger(name string) *slog.Logger {
	if os.Getenv("TESTCLUSTER_LOG") == "" {
		return nil
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", name)
}

// FreeAddress returns a loopback address on the test's network that nothing listens on.
func FreeAddress(t testing.TB) string {
	t.Helper()
	if network, ok := testutil.NetworkOf(t).(*memnet.Network); ok {
		l, err := network.Listen("127.0.0.1:0")
		testutil.OK(t, err)
		defer l.Close()
		return l.Addr().String()
	}
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	return free[0]
}

// Start opens the node's store.
func (n *Node) Start() {
	n.c.t.Helper()
	s, err := raftstore.Open(n.Config)
	if err != nil {
		n.c.t.Fatalf("start %s: %v", n.Config.Name, err)
	}
	n.Store = s
}

// Stop closes the node's store, if it runs.
func (n *Node) Stop() {
	if n.Store != nil {
		n.Store.Close()
		n.Store = nil
	}
}

// Restart stops the node and starts it again.
func (n *Node) Restart() {
	n.c.t.Helper()
	n.Stop()
	n.Start()
}

// Stop stops these nodes, or all if none are given, at the same time.
func (c *Cluster) Stop(nodes ...*Node) {
	if len(nodes) == 0 {
		nodes = c.Running()
	}
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(n.Stop)
	}
	wg.Wait()
}

// Start starts all nodes that do not run.
func (c *Cluster) Start() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.Store == nil {
			n.Start()
		}
	}
}

// Isolate cuts the node off from all others; Heal ends that.
func (n *Node) Isolate() { n.c.fabric.isolate(n.Config.Name, true) }

// Heal connects an isolated node again.
func (n *Node) Heal() { n.c.fabric.isolate(n.Config.Name, false) }

// Eventually is [testutil.Until].
func Eventually(t testing.TB, f func() error) {
	t.Helper()
	testutil.Until(t, f)
}

// Running are the nodes that run, by name.
func (c *Cluster) Running() []*Node {
	var list []*Node
	for _, n := range c.Nodes {
		if n.Store != nil {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b *Node) int {
		return slices.Compare([]byte(a.Config.Name), []byte(b.Config.Name))
	})
	return list
}

// Leader waits until a running node answers as the leader.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	Eventually(c.t, func() error {
		var newest raftstore.Status
		for _, n := range c.Running() { // one that is cut off may take itself for the leader still
			if st := n.Status(); st.Role == raftstore.RoleLeader && st.Term > newest.Term {
				leader, newest = n, st
			}
		}
		if newest.Term == 0 {
			return errors.New("no leader")
		}
		if newest.Level < newest.ReadsLevel && newest.LevelHeld == "" {
			return fmt.Errorf("%s leads, and has yet to raise the level", newest.Node)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := leader.Have(ctx, []byte("no such session")); err != wire.NotOK {
			return fmt.Errorf("%s leads, and answers: %w", newest.Node, err)
		}
		if st := leader.Status(); st.Role != newest.Role || st.Term != newest.Term {
			return fmt.Errorf("%s led term %d, and is a %s of term %d", st.Node, newest.Term, st.Role, st.Term)
		}
		return nil
	})
	return leader
}

// Newest waits until all running nodes use what is new in this build: see package level.
func (c *Cluster) Newest() {
	c.t.Helper()
	Eventually(c.t, func() error {
		for _, n := range c.Running() {
			if st := n.Status(); st.Level != st.ReadsLevel {
				return fmt.Errorf("%s is at level %d of %d", st.Node, st.Level, st.ReadsLevel)
			}
		}
		return nil
	})
}

// Followers are the running nodes other than the leader. On a busy machine another node may lead a moment later: see
// Others.
func (c *Cluster) Followers() []*Node { return c.Others(c.Leader()) }

// Others are the running nodes other than but, whoever leads now.
func (c *Cluster) Others(except *Node) []*Node {
	return slices.DeleteFunc(c.Running(), func(n *Node) bool { return n == except })
}

// Voters waits until the node's cluster has exactly these voters.
func (n *Node) Voters(names ...string) {
	n.c.t.Helper()
	slices.Sort(names)
	Eventually(n.c.t, func() error {
		ms, err := n.Members(context.Background())
		if err != nil {
			return err
		}
		var voters []string
		for _, m := range ms {
			if m.Voter {
				voters = append(voters, m.Name)
			}
		}
		if !slices.Equal(voters, names) || len(ms) != len(names) {
			return fmt.Errorf("members are %v, want voters %v", ms, names)
		}
		return nil
	})
}

// Agree waits until all running nodes have the same applied index, and then compares their session counts.
func (c *Cluster) Agree() {
	c.t.Helper()
	Eventually(c.t, func() error {
		var first raftstore.Status
		for i, n := range c.Running() {
			st := n.Status()
			if i == 0 {
				first = st
				continue
			}
			if st.Applied != first.Applied {
				return fmt.Errorf("%s has applied %d, %s %d", first.Node, first.Applied, st.Node, st.Applied)
			}
			if st.Sessions != first.Sessions {
				return fmt.Errorf("%s has %d sessions, %s %d", first.Node, first.Sessions, st.Node, st.Sessions)
			}
		}
		return nil
	})
}
