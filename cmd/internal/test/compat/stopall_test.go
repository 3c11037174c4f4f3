package compat

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/durability"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// An oldCluster is a cluster that cannot be upgraded node by node, because its level is below oldestLevel or its
// release is not the last.
type oldCluster struct {
	*upgradeCluster
	dir   string
	after string            // after is the directory of the programs to which the cluster is upgraded.
	redis map[string]string // redis maps the nodes' names to their Redis addresses.
	level int               // level is the cluster's level before the upgrade.
	held  contents
}

// An oldSetup describes the settings of an oldCluster.
type oldSetup struct {
	before, after string // the directories of the programs
	isSealed      bool   // whether the nodes have a seal key and the wal log
	isFull        bool   // whether the cluster evicts
	isHeld        bool   // whether n1 has -hold-level, which keeps a new cluster of the last release below oldestLevel
}

// fullLimit is the number of records at which a full cluster evicts.
const fullLimit = 150

// start starts three nodes with the older programs. Unless isFull is set, it stores every kind of data.
func (o oldSetup) start(t *testing.T) *oldCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	c := &oldCluster{upgradeCluster: &upgradeCluster{recorder: recorder{t: t, bin: o.before}, ctx: ctx},
		dir: t.TempDir(), after: o.after, redis: map[string]string{}}
	var err error
	c.servers, err = daemons.NewCluster(c.config(c.dir), 3)
	testutil.OK(t, err)
	for _, s := range c.servers {
		var flags []string
		flags, c.redis[s.Name] = c.redisFlags()
		flags = append(flags, "-allow-flush", "-cluster", c.servers.Members(), "-timeout", requestTimeout.String())
		flags = append(flags, o.storageFlags(c, s.Name)...)
		if o.isHeld && s.Name == "n1" {
			flags = append(flags, "-hold-level")
		}
		s.Flags(flags...)
	}
	c.start(c.servers...)
	c.level = oldestLevel - 1
	if !o.isHeld {
		c.waitForNewestLevel()
		c.level = max(c.newestLevel(c.servers[0]), firstLevel)
	}
	switch leader := c.leader(); {
	case o.isFull:
	case o.isHeld:
		testutil.OK(t, c.held.fill(ctx, c.connect(leader)))
	default:
		c.fill(&c.held, leader, c.redis[leader.Name])
	}
	return c
}

// storageFlags returns the flags for the named node's seal key, Raft log and limit.
func (o oldSetup) storageFlags(c *oldCluster, name string) (flags []string) {
	if o.isSealed {
		flags = append(c.sealFlags(c.dir, "key-"+name, "sealed"), "-raft-log", "wal")
	} else {
		flags = c.sealFlags(c.dir, "", "plain")
	}
	if o.isFull {
		flags = append(flags, "-sessions", fmt.Sprint(fullLimit))
	}
	return flags
}

// launch starts the servers with the programs in bin, and does not wait for them.
func (c *oldCluster) launch(bin string, servers ...*daemons.Server) {
	c.t.Helper()
	for _, s := range servers {
		s.Command[0] = filepath.Join(bin, "dc_server")
		testutil.OK(c.t, s.Start())
	}
}

// removeHoldLevel removes -hold-level from the flags of all nodes.
func (c *oldCluster) removeHoldLevel() {
	for _, s := range c.servers {
		s.Command = slices.DeleteFunc(s.Command, func(arg string) bool { return arg == "-hold-level" })
	}
}

// awaitReason waits until s is not ready, and gives a reason that contains text.
func (c *oldCluster) awaitReason(s *daemons.Server, text string) {
	c.t.Helper()
	testutil.Until(c.t, func() error {
		why, err := c.whyNotReady(s)
		if err == nil && !strings.Contains(why, text) {
			err = fmt.Errorf("%s gives the reason %q, want %q", s.Name, why, text)
		}
		return err
	})
}

// checkOldLevel checks that none of the servers has raised the level.
func (c *oldCluster) checkOldLevel(servers ...*daemons.Server) {
	c.t.Helper()
	for _, s := range servers {
		if st, err := s.Status(c.ctx); err != nil || st.Level > c.level {
			c.t.Errorf("%s is at level %d, want %d: %v", s.Name, st.Level, c.level, err)
		}
	}
}

// checkContents waits until the servers are ready, and checks that each has the data that start has stored.
func (c *oldCluster) checkContents(servers ...*daemons.Server) {
	c.t.Helper()
	for _, s := range servers {
		c.awaitReady(s)
		testutil.OK(c.t, c.held.verify(c.ctx, c.connect(s), false))
	}
}

// checkUpgraded checks that all nodes reach the current level, and have the same contents.
func (c *oldCluster) checkUpgraded() {
	c.t.Helper()
	c.checkContents(c.servers...)
	for _, s := range c.servers {
		if got := c.newestLevel(s); got != currentLevel {
			c.t.Errorf("%s is at level %d, want %d", s.Name, got, currentLevel)
		}
	}
	c.upgraded().admin(c.leader().Dir, "-connect", "UNIX:admin.sock", "verify")
}

// upgraded returns the helpers that run the newer programs.
func (c *oldCluster) upgraded() recorder { return recorder{t: c.t, bin: c.after} }

// killUnderLoad freezes the node behind, and starts the function write. When count reports enough acknowledged writes,
// it kills all nodes. The three Raft logs therefore end differently.
func (c *oldCluster) killUnderLoad(behind *daemons.Server, write func(context.Context) error, count func() int64) {
	c.t.Helper()
	testutil.OK(c.t, behind.Freeze())
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- write(ctx) }()
	testutil.Eventually(c.t, "writes are acknowledged", func() bool { return count() >= 4*fullLimit || len(ended) > 0 })
	c.servers.Kill()
	stop()
	testutil.OK(c.t, <-ended)
}

// killWhileAdding calls killUnderLoad with clients that add and remove sessions, and returns their ledger.
func (c *oldCluster) killWhileAdding(behind *daemons.Server) *durability.Ledger {
	c.t.Helper()
	var addresses []wire.Address
	for _, s := range c.servers.Without(behind) {
		addresses = append(addresses, s.Listen)
	}
	ledger, err := durability.NewLedger(durability.LedgerConfig{Addresses: addresses,
		RequestTimeout: 2 * requestTimeout})
	testutil.OK(c.t, err)
	c.killUnderLoad(behind, ledger.Run, func() int64 { return int64(ledger.Counts().Added) })
	return ledger
}

// killWhileEvicting calls killUnderLoad with a client that stores records with mixed TTLs.
func (c *oldCluster) killWhileEvicting(behind *daemons.Server) {
	c.t.Helper()
	client := c.connect(c.leader())
	var stored atomic.Int64
	c.killUnderLoad(behind, func(ctx context.Context) error {
		for i := 0; ctx.Err() == nil; i++ {
			record := wire.Record{Value: []byte("page"), Timeout: time.Duration(1+i%7) * time.Hour}
			if _, err := client.Put(ctx, fmt.Append(nil, i), record, wire.Condition{}); err == nil {
				stored.Add(1)
			}
		}
		return nil
	}, stored.Load)
}

// startLeaderLast starts the newer programs on the files of a killed cluster. The old leader, which has the longest
// Raft log, starts last. Until then, the other nodes must wait for it.
func (c *oldCluster) startLeaderLast(leader *daemons.Server) {
	c.t.Helper()
	others := c.servers.Without(leader)
	c.removeHoldLevel()
	c.launch(c.after, others...)
	if c.level < oldestLevel {
		c.awaitReason(others[1], leader.Name+" is unreachable")
		c.checkOldLevel(others...)
	}
	c.leader() // The new leader replaces the old leader's uncommitted entries.
	c.launch(c.after, leader)
	c.checkUpgraded()
}

// upgradeKilled kills a cluster under load. The newer programs must serve every acknowledged write, and restore a
// backup of the older version.
func upgradeKilled(t *testing.T, setup oldSetup) {
	c := setup.start(t)
	leader, backup := c.leader(), filepath.Join(c.dir, "old.backup")
	c.admin(leader.Dir, "-connect", "UNIX:admin.sock", "backup", backup)
	ledger := c.killWhileAdding(c.servers.Without(leader)[0])
	c.startLeaderLast(leader)
	for _, s := range c.servers {
		testutil.OK(t, ledger.Verify(c.ctx, s.Listen))
	}
	_, err := doOnce(c.redis[leader.Name], "HSET", "new", "field", "value")
	testutil.OK(t, err)

	c.upgraded().admin(leader.Dir, "-connect", "UNIX:admin.sock", "restore", "-discard", backup)
	testutil.OK(t, c.held.verify(c.ctx, c.connect(leader), true))
}

// upgradeKilledFull kills a cluster while it evicts. The node that replays the old log entries with the newer programs
// must evict the same records as the nodes that applied them with the older programs.
func upgradeKilledFull(t *testing.T, setup oldSetup) {
	setup.isFull = true
	c := setup.start(t)
	leader := c.leader()
	c.killWhileEvicting(c.servers.Without(leader)[0])
	c.startLeaderLast(leader)
	testutil.Until(t, func() error {
		st, err := leader.Status(c.ctx)
		if err == nil && (st.Records < fullLimit*2/3 || st.Records > fullLimit) {
			err = fmt.Errorf("the cluster has %d records, want about %d", st.Records, fullLimit)
		}
		return err
	})
}

// upgradeSurvivor kills a cluster under load, and never starts its leader again. The follower with the longer Raft log
// is recovered with the newer programs.
func upgradeSurvivor(t *testing.T, setup oldSetup) {
	c := setup.start(t)
	others := c.servers.Without(c.leader())
	survivor := others[1]
	ledger := c.killWhileAdding(others[0])

	c.removeHoldLevel()
	c.launch(c.after, others...)
	c.leader()
	for _, s := range others {
		testutil.OK(t, s.Stop())
	}
	c.upgraded().admin(c.dir, "recover", "-data", survivor.Dir, "-yes")
	survivor.Flags(append(setup.storageFlags(c, survivor.Name), "-peer", survivor.Peer)...)
	c.launch(c.after, survivor)
	c.checkContents(survivor)
	testutil.OK(t, ledger.Verify(c.ctx, survivor.Listen))
}
