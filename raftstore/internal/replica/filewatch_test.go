package replica_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/diskfault"
	"github.com/distcache/distcache/internal/testkit/testcluster"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// wantLostFile checks that n reports the file name as lost. An empty name means that no file is lost.
func wantLostFile(t *testing.T, n *testcluster.Node, name string) {
	t.Helper()
	time.Sleep(3 * time.Second)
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
		if info, err := raftstore.ReadBackup(&saved, nil); err != nil || info.Sessions != 1 {
			t.Errorf("got %+v, %v, want one session", info, err)
		}
	})
}
