package raftstore_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
)

// needTwoLevels skips the test if this build serves at only one level, so that no level can be held or raised.
func needTwoLevels(t *testing.T) {
	t.Helper()
	if level.Newest == level.Oldest {
		t.Skip(`this build serves at only one level; run the test with "-tags next"`)
	}
}

// waitForLevel waits until all running nodes report the cluster format level want.
func waitForLevel(t *testing.T, c *testcluster.Cluster, want int) {
	t.Helper()
	testcluster.Eventually(t, func() (err error) {
		for _, n := range c.Running() {
			if s := n.Status(); s.Level != want {
				err = errors.Join(err, fmt.Errorf("%s: level %d, held by %q", s.Node, s.Level, s.LevelHeld))
			}
		}
		return err
	})
}

// TestLevelRises checks that the cluster format level rises automatically once all members support a newer level,
// unless a member sets HoldLevel. The level must survive a restart of all nodes.
func TestLevelRises(t *testing.T) { testutil.Bubble(t, testLevelRises) }

func testLevelRises(t *testing.T) {
	needTwoLevels(t)
	c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.HoldLevel = cfg.Name == "n2" })
	n2 := c.Leader()
	for _, n := range c.Running() {
		if n.Config.Name == "n2" {
			n2 = n
		}
		testcluster.Eventually(t, func() error {
			if s := n.Status(); s.Level != level.Oldest || s.LevelHeld != "n2 runs with -hold-level" ||
				s.LevelHeldSince != nil {
				return fmt.Errorf("%s: level %d, held by %q since %v", s.Node, s.Level, s.LevelHeld, s.LevelHeldSince)
			}
			return nil
		})
	}
	n2.Stop()
	n2.Config.HoldLevel = false
	n2.Start()
	waitForLevel(t, c, level.Newest)
	rafttest.Add(t, c.Leader().Store, 1)
	all := c.Running()
	c.Stop(all...)
	// Each node must record the new format level in node.json, so that older versions refuse to start.
	for _, n := range all {
		b, err := os.ReadFile(filepath.Join(n.Config.Dir, "node.json"))
		if err != nil || !strings.Contains(string(b), fmt.Sprintf(`"format": %d`, level.Newest)) {
			t.Errorf("node.json of %s: %s, %v", n.Config.Name, b, err)
		}
	}
	c.Start()
	waitForLevel(t, c, level.Newest)
	c.Agree()
}
