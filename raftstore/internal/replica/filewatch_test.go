package replica_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/diskfault"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/offline"
)

// wantLostFile checks that n reports the file name as lost. An empty name means that no file is lost.
func wantLostFile(t *testing.T, n *testcluster.Node, name string) {
	t.Helper()
	synctest.Sleep(3 * time.Second)
	isLost := name != ""
	if got := n.Status().Damage; diskfault.IsFilesLost(got) != isLost || !strings.Contains(got, name) {
		t.Fatalf("the status says %q, want the lost file %q", got, name)
	}
	v, err := n.Verify(t.Context())
	if err != nil || v.OK == isLost {
		t.Fatalf("with the lost file %q, Verify returned %+v, %v", name, v, err)
	}
}

func TestLostFileIsReportedUntilItReturns(t *testing.T) {
	for _, name := range []string{"state.db", "raft.db", "wal", "node.json", "snapshots/meta.json"} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			c := testcluster.Start(t, 1, func(cfg *raftstore.Config) {
				if name == "wal" {
					cfg.RaftLog = raftstore.LogWAL
				}
			})
			c.Newest()
			n := c.Leader()
			_, err := n.Compact(t.Context()) // The node may replace its own files.
			testutil.OK(t, err)
			wantLostFile(t, n, "")

			path, moved := filepath.Join(n.Config.Dir, name), filepath.Join(t.TempDir(), "moved")
			testutil.OK(t, os.Rename(path, moved))
			wantLostFile(t, n, name)
			if filepath.Ext(name) == ".db" {
				testutil.CopyFile(t, moved, path)
				wantLostFile(t, n, name)
			}
			if _, err := n.Compact(t.Context()); !errors.Is(err, raftstore.ErrRefused) {
				t.Errorf("Compact returned %v", err)
			}
			testutil.OK(t, os.Rename(moved, path))
			wantLostFile(t, n, "")
		})
	}
}

func TestLostFilesAreSalvagedWithoutQuorum(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3)
		c.Newest()
		n := c.Leader()
		testutil.OK(t, n.Add(t.Context(), []byte("id"), []byte("data"), time.Hour))
		wantLostFile(t, n, "")
		testutil.OK(t, os.RemoveAll(n.Config.Dir))
		wantLostFile(t, n, "state.db")
		c.Stop(c.Others(n)...)
		var saved bytes.Buffer
		_, err := n.Salvage(t.Context(), &saved)
		testutil.OK(t, err)
		if info, err := offline.ReadBackup(&saved, nil); err != nil || info.Sessions != 1 {
			t.Errorf("got %+v, %v, want one session", info, err)
		}
	})
}

// whileMoved moves n's data directory away, calls event, checks that n still runs, and moves the directory back. It
// returns the contents of node.json afterwards.
func whileMoved(t *testing.T, n *testcluster.Node, event func()) datadir.Identity {
	t.Helper()
	testutil.Eventually(t, "node.json records the membership", func() bool {
		id, err := datadir.Read(n.Config.Dir)
		return err == nil && id.Phase == datadir.PhaseMember
	})
	moved := filepath.Join(t.TempDir(), "moved")
	testutil.OK(t, os.Rename(n.Config.Dir, moved))
	event()
	wantLostFile(t, n, datadir.IdentityFile)
	testutil.OK(t, n.Err())
	testutil.OK(t, os.Rename(moved, n.Config.Dir))
	wantLostFile(t, n, "")
	id, err := datadir.Read(n.Config.Dir)
	testutil.OK(t, err)
	return id
}

func TestLevelRisesWhileFilesAreLost(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.Start(t, 3, func(cfg *raftstore.Config) { cfg.HoldLevel = cfg.Name == "n3" })
		id := whileMoved(t, c.Nodes["n1"], func() {
			c.Nodes["n3"].Config.HoldLevel = false
			c.Nodes["n3"].Restart()
			c.Newest()
		})
		if want := datadir.FormatAt(level.Newest); id.Format != want {
			t.Errorf("node.json has the format %d, want %d", id.Format, want)
		}
	})
}

func TestSecondNodeJoinsWhileFilesAreLost(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := testcluster.New(t)
		first := c.Add("n1", func(cfg *raftstore.Config) { cfg.Peer = testcluster.FreeAddress(t) })
		first.Start()
		c.Newest()
		second := c.Add("n2", func(cfg *raftstore.Config) {
			cfg.Peer, cfg.Join = testcluster.FreeAddress(t), []string{first.Config.Peer}
		})
		id := whileMoved(t, first, func() {
			second.Start()
			second.Voters("n1", "n2")
		})
		if id.Alone {
			t.Error("node.json says that the node has never had a second member")
		}
	})
}
