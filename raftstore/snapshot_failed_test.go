package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
	"github.com/distcache/distcache/raftstore/internal/test/snapfault"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// linkState moves the follower's state file to another directory, links to it, and returns its new path.
func (f *follower) linkState() string {
	f.t.Helper()
	f.stop()
	link, target := filepath.Join(f.dir, datadir.StateFile), filepath.Join(f.t.TempDir(), "target")
	testutil.OK(f.t, os.Rename(link, target))
	testutil.OK(f.t, os.Symlink(target, link))
	f.start()
	return target
}

// TestFailedInstallIsAbandoned checks that a follower forgets a snapshot that it has recorded but cannot install. It
// must then catch up from a leader's log, trim its own log, and restart.
func TestFailedInstallIsAbandoned(t *testing.T) {
	for name, breakInstall := range map[string]func(f *follower){
		"open": func(f *follower) { testutil.OK(f.t, snapfault.FailOpen(f.dir)) },
		"copy": func(f *follower) { testutil.OK(f.t, os.Mkdir(f.linkState()+boltfile.CopySuffix, 0o700)) },
	} {
		for _, hasOwnSnapshot := range []bool{false, true} {
			for _, restarts := range []bool{false, true} {
				testutil.RunBubble(t, name, func(t *testing.T) {
					h := aheadHistory()
					f := newFollower(t, h, LogBolt)
					f.append(1, aheadOwn)
					f.wantState(aheadOwn)
					if hasOwnSnapshot {
						f.takeSnapshot()
					}
					breakInstall(f)
					content := statedump.File(t, h.state(t, aheadContent))
					if f.send(aheadIndex, len(content), bytes.NewReader(content)) == nil {
						t.Fatal("the snapshot was installed")
					}
					if _, err := os.Lstat(filepath.Join(f.dir, datadir.SnapshotDir, "received.db")); err == nil {
						t.Error("the snapshot's file still takes up disk space")
					}
					if restarts {
						f.restart()
					}
					f.wantState(aheadOwn)
					f.append(aheadOwn+1, h.last())
					f.wantState(h.last())
					f.takeSnapshot()
					f.wantSurvivesRestart()
				})
			}
		}
	}
}

// TestHalfInstalledSnapshotStopsTheNode checks that a follower stops if a write fails after a snapshot has replaced its
// state file, and that the next start finishes the installation.
func TestHalfInstalledSnapshotStopsTheNode(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		h := aheadHistory()
		f := newFollower(t, h, LogBolt)
		obstacle := filepath.Join(f.dir, datadir.SnapshotDir, snapstore.MetaFile+fsutil.NewSuffix)
		failures := make(chan error, 1)
		f.append(1, aheadOwn)
		f.stop()
		f.onFail = func(err error) { failures <- err }
		f.onReceived = func() error { return errors.Join(fsutil.Remove(obstacle), os.Mkdir(obstacle, 0o700)) }
		f.start()

		content := statedump.File(t, h.state(t, aheadContent))
		if f.send(aheadIndex, len(content), bytes.NewReader(content)) == nil {
			t.Fatal("the installation has succeeded")
		}
		if len(failures) == 0 || !errors.Is(<-failures, ErrDisk) {
			t.Fatal("the node has not stopped with a disk error")
		}
		if role := f.Raft.Role(); role == raftnode.Follower {
			t.Error("Raft still handles requests")
		}
		f.stop()
		f.onFail, f.onReceived = nil, nil
		testutil.OK(t, os.Remove(obstacle))
		f.start()
		f.wantState(aheadContent)
		f.append(aheadIndex+1, h.last())
		f.wantSurvivesRestart()
	})
}
