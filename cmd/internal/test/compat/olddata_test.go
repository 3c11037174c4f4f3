package compat

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/nodeerr"
	"github.com/distcache/distcache/internal/test/recorded"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

// oldLevels maps the releases of the lowest and the highest level that is no longer served to those levels.
var oldLevels = map[string]int{"0.1.0": 9, "0.13.0": 14}

// TestOldDataWaitForAllMembers checks that a majority neither serves nor raises data below the oldest served level, and
// that it names the missing member. All nodes have new addresses, so the late member must announce its own to a leader
// that does not serve.
func TestOldDataWaitForAllMembers(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	for release, level := range oldLevels {
		testutil.RunBubble(t, release, func(t *testing.T) {
			dir := recorded.Release(t, release, "three-plain")
			c := testcluster.New(t)
			c.AddRecorded(dir, func(cfg *raftstore.Config) { cfg.Reads = raftstore.ReadLocal })
			c.Nodes["n1"].Start()
			c.Nodes["n2"].Start()
			testutil.Eventually(t, "the majority has a leader", func() bool {
				return c.Nodes["n1"].Status().Leader != ""
			})
			for _, n := range c.Running() {
				checkServesNothing(t, n)
				if err := n.Ready(); err == nil || !strings.Contains(err.Error(), "n3 is unreachable") {
					t.Errorf("%s: the reason for not being ready is %v", n.Config.Name, err)
				}
				if got := n.Status().Level; got != level {
					t.Errorf("%s is at level %d, want %d", n.Config.Name, got, level)
				}
			}

			c.Start()
			c.Newest()
			held := nodeIn(t, dir, "n1").held
			for _, n := range c.Running() {
				testutil.Until(t, n.Ready)
				held.mustBeIn(t, n.Store, false)
			}
		})
	}
}

// checkServesNothing checks that n answers neither a read nor a write for longer than a node waits for the level to
// rise.
func checkServesNothing(t *testing.T, n *testcluster.Node) {
	t.Helper()
	for name, request := range map[string]func(context.Context) error{
		"read":  func(ctx context.Context) error { return n.Have(ctx, id("r0", 32)) }, // See addInitialSessions.
		"write": func(ctx context.Context) error { return n.Add(ctx, []byte("id"), []byte("data"), time.Hour) },
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		if err := request(ctx); !errors.Is(err, wire.Disconnected) {
			t.Errorf("%s at %s: got %v, want Disconnected", name, n.Config.Name, err)
		}
		cancel()
	}
}

// TestOldDataCannotBeHeld checks that both the start and its check refuse HoldLevel for old data, and lose nothing.
func TestOldDataCannotBeHeld(t *testing.T) {
	t.Parallel()
	for release := range oldLevels {
		testutil.RunBubble(t, release, func(t *testing.T) {
			n := nodeIn(t, recorded.Release(t, release, "one-bolt-plain"), "one")
			holding := n.Config
			holding.HoldLevel = true
			_, openErr := raftstore.Open(holding)
			for what, err := range map[string]error{"Open": openErr, "CheckNode": holding.CheckNode()} {
				if !errors.Is(err, nodeerr.ErrTooOld) || !strings.Contains(err.Error(), "Remove -hold-level") {
					t.Errorf("%s: got %v, want ErrTooOld and the remedy", what, err)
				}
			}
			testutil.OK(t, n.CheckNode())
			n.held.mustBeIn(t, n.open(t), false)
		})
	}
}

func TestDataOfTheLastReleaseCanBeHeld(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		n := nodeIn(t, recorded.Release(t, "last", "one-bolt-plain"), "one")
		n.HoldLevel = true
		testutil.OK(t, n.CheckNode())
		s := n.open(t)
		testutil.OK(t, s.CheckReady(t.Context()))
		n.held.mustBeIn(t, s, false)
		if got := s.Status().Level; got != oldestLevel {
			t.Errorf("the level is %d, want %d", got, oldestLevel)
		}
	})
}

// TestRecoverFromOldStateFileAlone checks that a state file from a level that does not list the members is enough to
// recover a cluster, which others can then join.
func TestRecoverFromOldStateFileAlone(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		old := nodeIn(t, recorded.Release(t, "0.5.0", "one-bolt-plain"), "one")
		testutil.OK(t, os.Remove(filepath.Join(old.Dir, "raft.db")))
		_, err := offline.Recover(t.Context(), old.Dir, nil, true)
		testutil.OK(t, err)

		c := testcluster.New(t)
		first := c.Add("one", func(cfg *raftstore.Config) { cfg.Dir, cfg.Peer = old.Dir, testcluster.FreeAddress(t) })
		second := c.Add("two", func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{first.Config.Peer}
		})
		c.Start()
		second.Voters("one", "two")
		// The recording's last session was usually not flushed, so it was only in the Raft log.
		old.held.Sessions = old.held.Sessions[:len(old.held.Sessions)-1]
		old.held.Access, old.held.Limits = nil, nil
		old.held.mustBeIn(t, second.Store, false)
	})
}
