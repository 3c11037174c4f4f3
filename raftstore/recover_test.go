package raftstore

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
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

// received leaves a snapshot that has been fully received and recorded in the snapshot store, but not installed.
func (d crashedDir) received() {
	d.t.Helper()
	testutil.OK(d.t, receive(d.t, d.snapshots(), d.h, aheadIndex, d.content).Close())
}

// placed leaves a received snapshot whose file has already been renamed to the state file.
func (d crashedDir) placed() {
	d.t.Helper()
	d.received()
	d.move(receivedFile, datadir.StateFile)
}

// noted leaves an installed snapshot that the snapshot store's metadata also marks as installed.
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
	counts bool // the snapshot is recorded as the newest one
	placed bool // the snapshot has replaced the state file
	noted  bool // the metadata marks the snapshot as installed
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
	// Possible after a power failure on some file systems.
	{"noted, its file there again", true, true, true, func(d crashedDir) {
		d.noted()
		d.write(receivedFile, d.content)
	}},
}

// priorSnapshots holds, by description, functions that give a follower the snapshot that it had before the one under
// test arrives.
var priorSnapshots = map[string]func(*follower){
	"no snapshot": func(*follower) {},
	"a snapshot of its own": func(f *follower) {
		testutil.OK(f.t, f.Raft.Snapshot(10240))
	},
	// In this case the follower's state is ahead of the incoming snapshot's index, but its log is not.
	"a received one": func(f *follower) { f.install(aheadOwn, readStateFile(f.t, f.h.state(f.t, aheadIndex+1))) },
}

// TestCrashBetweenReceivingAndInstalling checks that a follower that crashes at any step of receiving or installing a
// snapshot restarts either in its previous state or with the snapshot, and can then accept further entries.
func TestCrashBetweenReceivingAndInstalling(t *testing.T) {
	testutil.Large(t) // "make test" runs it without the race detector
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		content := readStateFile(t, h.state(t, aheadContent))
		for i, had := range slices.Sorted(maps.Keys(priorSnapshots)) {
			if kind != LogBolt && had != "no snapshot" {
				continue // the other cases do not depend on the log backend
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

// TestStateBehindSnapshotIsRefused checks that a node refuses to open if its state file is older than its newest
// snapshot and no received snapshot can replace the file. It must also refuse a received snapshot that is damaged or
// too old, and missing or damaged snapshot metadata.
func TestStateBehindSnapshotIsRefused(t *testing.T) {
	t.Parallel()
	h := aheadHistory()
	content := readStateFile(t, h.state(t, aheadContent))
	old := readStateFile(t, h.state(t, aheadOwn-1))
	h.dump(t, aheadOwn) // fills the cache, which the parallel subtests then only read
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
