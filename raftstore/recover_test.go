package raftstore

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// crashedDir builds the data directory that a follower leaves if it crashes while receiving or installing a snapshot.
// The content field holds the snapshot's bytes.
type crashedDir struct {
	*follower
	content []byte
}

func (d crashedDir) path(name string) string { return filepath.Join(d.dir, name) }

func (d crashedDir) write(name string, b []byte) {
	d.t.Helper()
	testutil.OK(d.t, os.MkdirAll(filepath.Dir(d.path(name)), 0o700))
	testutil.OK(d.t, os.WriteFile(d.path(name), b, 0o600))
}

func (d crashedDir) move(from, to string) {
	d.t.Helper()
	testutil.OK(d.t, os.Rename(d.path(from), d.path(to)))
}

func (d crashedDir) snapshots() *snapstore.Store {
	d.t.Helper()
	s, err := snapstore.Open(d.path(datadir.SnapshotDir), nil)
	testutil.OK(d.t, err)
	return s
}

// received simulates a crash after a snapshot was fully received and recorded, but before it was installed.
func (d crashedDir) received() {
	d.t.Helper()
	testutil.OK(d.t, receive(d.t, d.snapshots(), d.h, aheadIndex, d.content).Close())
}

// placed simulates a crash after a received snapshot's file was renamed to the state file.
func (d crashedDir) placed() {
	d.t.Helper()
	d.received()
	d.move(receivedFile, datadir.StateFile)
}

// noted simulates a crash after a snapshot was installed, and was marked as installed in the snapshot metadata.
func (d crashedDir) noted() {
	d.t.Helper()
	d.placed()
	testutil.OK(d.t, d.snapshots().Installed(aheadContent))
}

// These are the paths of the snapshot store's files, relative to the data directory.
const (
	recordFile   = datadir.SnapshotDir + "/meta.json"
	incomingFile = datadir.SnapshotDir + "/incoming.db"
	receivedFile = datadir.SnapshotDir + "/received.db"
)

// crashSteps lists the steps from receiving a snapshot's first byte to marking the snapshot as installed. Each step's
// leave function creates the files that a crash after that step leaves behind.
var crashSteps = []struct {
	name   string
	counts bool // whether the snapshot is already recorded as the newest snapshot
	placed bool // whether the snapshot has already replaced the state file
	noted  bool // whether the metadata already marks the snapshot as installed
	leave  func(crashedDir)
}{
	{"begun", false, false, false, func(d crashedDir) { d.write(incomingFile, nil) }},
	{"partly received", false, false, false, func(d crashedDir) {
		d.write(incomingFile,
			d.content[:len(d.content)/2])
	}},
	{"all received", false, false, false, func(d crashedDir) { d.write(incomingFile, d.content) }},
	{"named", false, false, false, func(d crashedDir) { d.write(receivedFile, d.content) }},
	{"record begun", false, false, false, func(d crashedDir) {
		d.write(receivedFile, d.content)
		d.write(recordFile+".new", []byte(`{"meta":{"Versi`))
	}},
	{"recorded", true, false, false, crashedDir.received},
	{"placed", true, true, false, crashedDir.placed},
	{"note begun", true, true, false, func(d crashedDir) {
		d.placed()
		d.write(recordFile+".new", []byte(`{"meta":{"Versi`))
	}},
	{"noted", true, true, true, crashedDir.noted},
	// The snapshot is installed, but its temporary file has reappeared. Some file systems do this after a power
	// failure.
	{"noted, its file there again", true, true, true, func(d crashedDir) {
		d.noted()
		d.write(receivedFile, d.content)
	}},
}

// priorSnapshots lists the snapshots that a follower may already have when the test sends it a new one. Each key is a
// description, and each function gives the follower that snapshot.
var priorSnapshots = map[string]func(*follower){
	"no snapshot": func(*follower) {},
	"a snapshot of its own": func(f *follower) {
		testutil.OK(f.t, f.Raft.Snapshot(10240))
	},
	// The follower has already installed a snapshot from the leader, whose data extends to aheadIndex+1. Its state is
	// therefore past the index of the next snapshot (aheadIndex), although its log is not.
	"a received one": func(f *follower) { f.install(aheadOwn, statedump.File(f.t, f.h.state(f.t, aheadIndex+1))) },
}

// TestCrashBetweenReceivingAndInstalling crashes a follower at each step of receiving and installing a snapshot. The
// follower must restart with either its previous state or the snapshot, and must then accept further entries.
func TestCrashBetweenReceivingAndInstalling(t *testing.T) {
	testutil.Large(t)
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		content := statedump.File(t, h.state(t, aheadContent))
		for i, had := range slices.Sorted(maps.Keys(priorSnapshots)) {
			if kind != LogBolt && had != "no snapshot" {
				continue // test the cases with an earlier snapshot on one log backend only
			}
			for j, step := range crashSteps {
				if kind == LogBolt && i != j%len(priorSnapshots) && testutil.Times(1, 2) == 1 {
					continue // in a short run, test each step with only one prior snapshot
				}
				f := newFollower(t, h, kind)
				f.append(1, aheadOwn)
				f.wantState(aheadOwn)
				priorSnapshots[had](f)
				state, _ := f.State.Applied()
				f.stop()
				step.leave(crashedDir{f, content})
				f.start()

				last := uint64(aheadOwn)
				if step.counts {
					last = aheadIndex
				}
				if step.placed || step.counts && state < aheadIndex {
					state = aheadContent
				}
				if got, _ := f.State.Applied(); got != state || f.Raft.LastIndex() != last {
					t.Fatalf("%s, %s: the state is at %d and the log at %d, want %d and %d", had, step.name, got,
						f.Raft.LastIndex(), state, last)
				}
				f.wantState(state)
				f.wantMembers(last)
				crashedDir{f, content}.wantNoLeftovers(had, step.name)
				f.append(last+1, h.last())
				f.wantState(h.last())
				f.wantSurvivesRestart()
				f.stop()
			}
		}
	})
}

// wantNoLeftovers checks that no temporary file of a received snapshot remains. The arguments label the failure
// message.
func (d crashedDir) wantNoLeftovers(had, step string) {
	d.t.Helper()
	for _, name := range []string{incomingFile, receivedFile} {
		if _, err := os.Stat(d.path(name)); !errors.Is(err, os.ErrNotExist) {
			d.t.Errorf("%s, %s: %s is still there: %v", had, step, name, err)
		}
	}
}

// TestStateBehindSnapshotIsRefused checks that a node refuses to open in each of these cases:
//   - Its state file is older than its newest snapshot, and no received snapshot can replace the file.
//   - A received snapshot is damaged or too old.
//   - The snapshot metadata is missing or damaged.
func TestStateBehindSnapshotIsRefused(t *testing.T) {
	t.Parallel()
	h := aheadHistory()
	content := statedump.File(t, h.state(t, aheadContent))
	old := statedump.File(t, h.state(t, aheadOwn-1))
	h.dump(t, aheadOwn) // Fill h's cache of dumps now, so that the parallel subtests only read the cache.
	for name, spoil := range map[string]func(crashedDir){
		"state of before its own snapshot": func(d crashedDir) { d.write(datadir.StateFile, old) },
		"no state": func(d crashedDir) {
			testutil.OK(d.t, os.Remove(d.path(datadir.StateFile)))
		},
		"received state lost": func(d crashedDir) {
			d.received()
			d.move(receivedFile, "elsewhere")
		},
		"received state cut short": func(d crashedDir) {
			d.received()
			d.write(receivedFile, content[:len(content)/2])
		},
		"received state empty": func(d crashedDir) {
			d.received()
			d.write(receivedFile, nil)
		},
		"received state too old": func(d crashedDir) {
			d.received()
			d.write(receivedFile, old)
		},
		"record lost": func(d crashedDir) {
			d.noted()
			testutil.OK(d.t, os.Remove(d.path(recordFile)))
		},
		"record damaged": func(d crashedDir) { d.write(recordFile, []byte("{")) },
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			f := newFollower(t, h, LogBolt)
			f.append(1, aheadOwn)
			f.wantState(aheadOwn)
			testutil.OK(t, f.Raft.Snapshot(10240))
			f.stop()
			spoil(crashedDir{f, content})
			n, err := f.open(datadir.PhaseMember)
			if err == nil {
				n.Close()
				t.Fatal("the node opened, want an error")
			}
			t.Log(err)
		})
	}
}
