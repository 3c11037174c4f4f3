package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/durability"
	"github.com/distcache/distcache/wire"
)

const (
	writers         = 12
	sessionsPerStep = 1000 // sessionsPerStep is how many sessions the clients add between two steps of the demo.
)

// A failoverDemo is a cluster under load. The ledger generates the load, and records which writes were acknowledged.
type failoverDemo struct {
	*demo
	proxy  wire.Address
	spare  *daemons.Server // spare is an additional node that joins the cluster during the demo.
	ledger *durability.Ledger
}

// failover shows that no acknowledged write is lost when the leader is killed, when the membership changes, when a
// node loses its disk, and when all processes are killed.
func failover(d *demo) (err error) {
	f := &failoverDemo{demo: d}
	if d.nodes, err = daemons.NewCluster(d.config(), 3); err != nil {
		return err
	}
	if f.spare, err = daemons.NewServer(d.config(), "n4"); err != nil {
		return err
	}
	if f.proxy, err = wire.ParseAddress("UNIX:" + d.path("proxy.sock")); err != nil {
		return err
	}
	f.ledger, err = durability.NewLedger(durability.LedgerConfig{Addresses: []wire.Address{f.proxy}, Writers: writers})
	if err != nil {
		return err
	}
	if err := d.runSteps(step{"start the cluster", f.start}); err != nil {
		return err
	}
	err = f.underLoad(
		step{"kill the leader", f.killLeader},
		step{"join a node", f.join},
		step{"remove a node", f.leave},
		step{"replace a disk", f.replaceDisk},
	)
	if err != nil {
		return err
	}
	if err := d.runSteps(step{"restart all nodes, and read all sessions", f.restartAndVerify}); err != nil {
		return err
	}
	fmt.Println("\nPASSED: no acknowledged write was lost.")
	return nil
}

// start starts the nodes and the proxy.
func (f *failoverDemo) start() error {
	if _, err := f.startNodes(); err != nil {
		return err
	}
	return f.startProxy(f.proxy.String(), append(slices.Clone(f.nodes), f.spare))
}

// underLoad runs steps while clients use the proxy. The clients must make progress before and after each step.
func (f *failoverDemo) underLoad(steps ...step) error {
	ctx, stop := context.WithCancel(f.ctx)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- f.ledger.Run(ctx) }()
	f.logf("%d clients add, read and remove sessions through the proxy", writers)
	if err := f.runSteps(step{"start the clients", f.awaitProgress}); err != nil {
		return err
	}
	for _, s := range steps {
		if err := f.runSteps(s, step{s.name, f.awaitProgress}); err != nil {
			return err
		}
	}
	// Count the writes with an unknown outcome before stopping the clients, because stopping abandons the requests in
	// flight.
	unknown := f.ledger.Counts().Unknown
	stop()
	if err := <-done; err != nil {
		return err
	}
	c := f.ledger.Counts()
	f.logf("load stopped: %d adds and %d removals acknowledged, %d outcomes unknown", c.Added, c.Removed, unknown)
	return nil
}

// awaitProgress waits until sessionsPerStep more sessions have been acknowledged.
func (f *failoverDemo) awaitProgress() error {
	target := f.ledger.Counts().Added + sessionsPerStep
	return f.retry(func() error {
		if added := f.ledger.Counts().Added; added < target {
			return fmt.Errorf("the load has stalled at %d sessions", added)
		}
		return nil
	})
}

// killLeader kills the leader, reports how long the clients had to wait, and restarts the node.
func (f *failoverDemo) killLeader() error {
	old, err := f.awaitLeader()
	if err != nil {
		return err
	}
	f.ledger.ResetGap()
	old.Kill()
	f.logf("kill -9 %s, the leader", old.Name)
	leader, err := f.awaitLeader()
	if err != nil {
		return err
	}
	if err := f.awaitProgress(); err != nil {
		return err
	}
	f.logf("%s is the new leader; the longest pause was %d ms", leader.Name, f.ledger.LongestGap().Milliseconds())
	if err := old.Start(); err != nil {
		return err
	}
	if err := f.awaitReady(old); err != nil {
		return err
	}
	f.logf("restarted %s, and it has caught up", old.Name)
	return nil
}

// join starts an additional node, f.spare, and adds it to the cluster.
func (f *failoverDemo) join() error {
	f.spare.Flags("-peer", f.spare.Peer, "-join", f.nodes[0].Peer+","+f.nodes[1].Peer)
	f.nodes = append(f.nodes, f.spare)
	if err := f.spare.Start(); err != nil {
		return err
	}
	if err := f.awaitReady(f.spare); err != nil {
		return err
	}
	f.logf("dc_server -join: %s has joined, and is a voter", f.spare.Name)
	return nil
}

// leave removes the first of the demo's nodes from the cluster.
func (f *failoverDemo) leave() error {
	node := f.nodes[0]
	if err := f.runAdmin(node, "leave", "-yes"); err != nil {
		return err
	}
	if _, err := node.Wait(f.ctx); err != nil {
		return err
	}
	f.nodes = f.nodes[1:]
	f.logf("dc_admin leave: %s has left", node.Name)
	return nil
}

// replaceDisk kills the node that the proxy prefers, deletes its data directory, and starts it again. The node's flags
// then name no cluster, as on a node that was added with "dc_admin join".
func (f *failoverDemo) replaceDisk() error {
	node := f.nodes[0]
	node.Kill()
	if err := os.RemoveAll(node.Dir); err != nil {
		return err
	}
	f.logf("kill -9 %s, and delete its data directory", node.Name)
	if _, err := f.awaitLeader(); err != nil {
		return err
	}
	node.Flags("-peer", node.Peer)
	if err := node.Start(); err != nil {
		return err
	}
	if err := f.awaitReady(node); err != nil {
		return err
	}
	f.logf("restarted %s empty, and it has rejoined by itself", node.Name)
	return nil
}

// restartAndVerify kills and restarts all nodes, and then reads every session through each of them.
func (f *failoverDemo) restartAndVerify() error {
	f.killAll()
	f.logf("kill -9 all nodes")
	if _, err := f.startNodes(); err != nil {
		return err
	}
	for _, n := range f.nodes {
		if err := f.ledger.Verify(f.ctx, n.Listen); err != nil {
			return fmt.Errorf("reading through %s: %w", n.Name, err)
		}
		f.logf("%s returns every acknowledged session, and no removed one", n.Name)
	}
	return nil
}

func (f *failoverDemo) awaitReady(node *daemons.Server) error {
	return f.retry(func() error { return f.runAdmin(node, "check", "-ready") })
}
