package raftstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// TestOwnSnapshotIsOnDisk checks that a node flushes its state file before it records its own snapshot. The process may
// crash immediately after the log has been trimmed.
func TestOwnSnapshotIsOnDisk(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Bubble(t, testOwnSnapshotIsOnDisk)
}

func testOwnSnapshotIsOnDisk(t *testing.T) {
	h := aheadHistory()
	f := newFollower(t, h, LogBolt)
	f.append(1, 1)
	for to := range f.replayFrom(1) {
		f.waitForApplied(to)
		f.takeSnapshot()
		dir := filepath.Join(t.TempDir(), "copy")
		testutil.OK(t, os.CopyFS(dir, os.DirFS(f.dir)))
		crashed := startFollower(t, h, LogBolt, dir)
		crashed.wantState(to)
		crashed.wantMembers(to)
		crashed.stop()
	}
}

// TestDamagedSnapshotIsNotInstalled checks that an empty, truncated or invalid snapshot is not installed. The follower
// must keep its state and accept the next intact snapshot.
func TestDamagedSnapshotIsNotInstalled(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		f := newFollower(t, h, kind)
		f.append(1, aheadOwn)
		f.wantState(aheadOwn)
		content := statedump.File(t, h.state(t, aheadContent))
		half := content[:len(content)/2]
		for _, bad := range []struct {
			name  string
			size  int // the snapshot size that the InstallSnapshot request claims
			bytes []byte
			end   error
		}{
			{"nothing", 0, nil, io.EOF},
			{"half of one", len(half), half, io.EOF},
			{"one broken off", len(content), half, errors.New("the leader's disk is broken")},
			{"something else", 16, []byte("this is no state"), io.EOF},
		} {
			r := io.MultiReader(bytes.NewReader(bad.bytes), iotest.ErrReader(bad.end))
			if f.send(aheadIndex, bad.size, r) == nil {
				t.Errorf("%s was installed", bad.name)
			}
			f.wantState(aheadOwn)
			f.wantMembers(aheadOwn)
		}
		f.append(aheadOwn+1, aheadOwn+1) // check that the follower still accepts log entries
		f.wantState(aheadOwn + 1)
		f.install(aheadIndex, content)
		f.wantState(aheadContent)
		f.append(aheadIndex+1, h.last())
		f.wantSurvivesRestart()
	})
}

// TestMembershipOfASnapshot checks that a follower adopts the membership stored in a snapshot, keeps it across
// restarts, and then applies the membership changes in the log. These changes add other nodes, and remove and readmit
// the follower itself.
func TestMembershipOfASnapshot(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		for _, at := range []uint64{1, 11, 14, 17} {
			f := newFollower(t, h, kind)
			f.install(at, statedump.File(t, h.state(t, h.last()-1)))
			for range 2 {
				f.wantMembers(at)
				if role := f.Raft.Role(); role != raftnode.Follower {
					t.Errorf("role at index %d is %v, want follower", at, role)
				}
				f.restart()
			}
			for index := range f.replayFrom(at) {
				f.wantMembers(index)
			}
			f.restart()
			f.wantMembers(h.last())
			f.append(h.last()+1, h.last())
			f.wantState(h.last())
			f.stop()
		}
	})
}
