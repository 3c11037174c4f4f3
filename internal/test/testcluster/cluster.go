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

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/test/memnet"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A Cluster is a set of raftstore nodes that run inside a test, on one network.
type Cluster struct {
	t      testing.TB
	dir    string
	fabric *fabric
	Nodes  map[string]*Node
}

// A Node is one node of a test cluster. It may be running or stopped.
type Node struct {
	*raftstore.Store // nil while the node is stopped
	Config           raftstore.Config
	c                *Cluster
}

// New returns a cluster without nodes. Its nodes are stopped when the test ends.
func New(t testing.TB) *Cluster {
	t.Helper()
	c := &Cluster{t: t, dir: t.TempDir(), fabric: newFabric(testutil.NetworkOf(t)), Nodes: map[string]*Node{}}
	t.Cleanup(func() { c.Stop() })
	return c
}

// Start starts a cluster of n nodes, named n1, n2 and so on, and waits until all are voters and one is the leader. Each
// function in change modifies every node's configuration.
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
	// Wait until each node knows all voters and has applied the log entry that made it a voter.
	for _, n := range c.Running() {
		n.Voters(names...)
		testutil.Eventually(t, "the node has joined", func() bool { return n.Status().Role != raftstore.RoleJoining })
	}
	return c
}

// Add creates a node without starting it. The node is configured as a standalone node without a peer port, and then
// change modifies that configuration.
func (c *Cluster) Add(name string, change func(*raftstore.Config)) *Node {
	cfg := raftstore.Config{
		Dir:     filepath.Join(c.dir, name),
		Name:    name,
		Network: Network{c.fabric, name},
		Logger:  c.logger(name),
		// The heartbeat timeout is long, because several nodes share a machine that may be busy and may run the race
		// detector. A test that waits for this timeout can shorten it.
		Heartbeat: 3 * time.Second,
		// Keep the free disk space that each node reserves small, because the node preallocates part of it as a file at
		// startup.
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

// Start opens the node's store, and fails the test on an error.
func (n *Node) Start() {
	n.c.t.Helper()
	cfg := n.Config
	if testutil.Raced() {
		cfg.Logger = forbidAddressChanges(n.c.t, cfg.Logger)
	}
	s, err := raftstore.Open(cfg)
	if err != nil {
		n.c.t.Fatalf("start %s: %v", n.Config.Name, err)
	}
	n.Store = s
}

// AccessGuard returns the Guard of the node's access rules.
func (n *Node) AccessGuard() *access.Guard { return access.GuardOf(n.Store) }

// Optional returns the optional interfaces that a server finds in the node's store.
func (n *Node) Optional() optional.Interfaces { return optional.Of(n.Store) }

// Stop closes the node's store if the node is running.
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

// Stop stops the given nodes concurrently. Without arguments it stops all running nodes.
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

// Start starts all stopped nodes.
func (c *Cluster) Start() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.Store == nil {
			n.Start()
		}
	}
}

// Isolate partitions the node from all other nodes until Heal is called.
func (n *Node) Isolate() { n.c.fabric.isolate(n.Config.Name, true) }

// Heal reconnects a node that Isolate has partitioned from the other nodes.
func (n *Node) Heal() { n.c.fabric.isolate(n.Config.Name, false) }

// Eventually polls f until it returns nil, and fails the test on a timeout. It is the same as [testutil.Until].
func Eventually(t testing.TB, f func() error) {
	t.Helper()
	testutil.Until(t, f)
}

// Running returns the running nodes, sorted by name.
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

// Leader waits until a running node is the leader and serves reads, and returns that node.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	Eventually(c.t, func() error {
		var newest raftstore.Status
		// Choose the highest term, because an isolated node may still consider itself the leader.
		for _, n := range c.Running() {
			if st := n.Status(); st.Role == raftstore.RoleLeader && st.Term > newest.Term {
				leader, newest = n, st
			}
		}
		if newest.Term == 0 {
			return errors.New("no leader")
		}
		if newest.Level < newest.ReadsLevel && newest.LevelHeld == "" {
			return fmt.Errorf("leader %s has not raised the cluster level yet", newest.Node)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := leader.Have(ctx, []byte("no such session")); err != wire.NotOK {
			return fmt.Errorf("read on leader %s failed: %w", newest.Node, err)
		}
		if st := leader.Status(); st.Role != newest.Role || st.Term != newest.Term {
			return fmt.Errorf("%s led term %d, but is now %s in term %d", st.Node, newest.Term, st.Role, st.Term)
		}
		return nil
	})
	return leader
}

// Newest waits until every running node uses the newest level (version of the cluster's data format) that this build
// supports.
func (c *Cluster) Newest() {
	c.t.Helper()
	Eventually(c.t, func() error {
		for _, n := range c.Running() {
			if st := n.Status(); st.Level != st.ReadsLevel {
				return fmt.Errorf("%s is at level %d, want %d", st.Node, st.Level, st.ReadsLevel)
			}
		}
		return nil
	})
}

// Followers waits for a leader and returns the other running nodes. On a busy machine the leader may change at any
// moment, so use Others to exclude a specific node.
func (c *Cluster) Followers() []*Node { return c.Others(c.Leader()) }

// Others returns all running nodes except the given node, regardless of which node is the leader.
func (c *Cluster) Others(except *Node) []*Node {
	return slices.DeleteFunc(c.Running(), func(n *Node) bool { return n == except })
}

// Voters waits until the node reports that its cluster consists of exactly the named nodes, all of them voters.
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

// Agree waits until all running nodes have applied the Raft log up to the same index, and store the same number of
// sessions.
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
				return fmt.Errorf("applied index: %s has %d, %s has %d", first.Node, first.Applied, st.Node, st.Applied)
			}
			if st.Sessions != first.Sessions {
				return fmt.Errorf("sessions: %s has %d, %s has %d", first.Node, first.Sessions, st.Node, st.Sessions)
			}
		}
		return nil
	})
}
