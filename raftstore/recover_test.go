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

// A torn is the directory of a node that died while it received a snapshot, or installed it.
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

// received leaves a snapshot that counts and is not installed.
func (d crashedDir) received() {
	d.t.Helper()
	testutil.OK(d.t, receive(d.t, d.snapshots(), d.h, aheadIndex, d.content).Close())
}

// placed leaves one whose bytes are the state file.
func (d crashedDir) placed() {
	d.t.Helper()
	d.received()
	d.move(receivedFile, datadir.StateFile)
}

// noted leaves one that is installed, whose record says so.
func (d crashedDir) noted() {
	d.t.Helper()
	d.placed()
	testutil.OK(d.t, d.snapshots().Installed(aheadContent))
}

// Names of the snapshot store.
const (
	recordFile   = datadir.SnapshotDir + "/meta.json"
	incomingFile = datadir.SnapshotDir + "/incoming.db"
	receivedFile = datadir.SnapshotDir + "/received.db"
)

// The steps from the first byte received to the note that the snapshot is installed, and what there is when the process
// has died after each.
var crashSteps = []struct {
	name   string
	counts bool // the snapshot is the newest from here on
	placed bool // its bytes are the state file from here on
	noted  bool // its record says so
	leave  func(crashedDir)
}{
	{"begun", false, false, false, func(d crashedDir) { d.write(incomingFile, nil) }},
	{"partly received", false, false, false, func(d crashedDir) { d.write(incomingFile, d.content[:len(d.content)/2]) }},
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
	{"noted, its file there again", true, true, true, func(d crashedDir) { // by a power failure, on some file systems
		d.noted()
		d.write(receivedFile, d.content)
	}},
}

// before is what a node may have had before the snapshot came.
var priorSnapshots = map[string]func(*follower){
	"no snapshot": func(*follower) {},
	"a snapshot of its own": func(f *follower) {
		testutil.OK(f.t, f.Raft.Snapshot(10240))
	},
	// Then its state is beyond the index of the one that comes, and its log is not.
	"a received one": func(f *follower) { f.install(aheadOwn, readStateFile(f.t, f.h.state(f.t, aheadIndex+1))) },
}

// A node died while it received a snapshot, or installed it. Whatever the step was, the next start finds it as it was
// before, or with the snapshot, and the leader goes on from there.
func TestCrashBetweenReceivingAndInstalling(t *testing.T) {
	testutil.Large(t) // "make test" runs it without the race detector
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		content := readStateFile(t, h.state(t, aheadContent))
		for i, had := range slices.Sorted(maps.Keys(priorSnapshots)) {
			if kind != LogBolt && had != "no snapshot" {
				continue // the log has no part in what is different then
			}
			for j, step := range crashSteps {
				if kind == LogBolt && i != j%len(priorSnapshots) && testutil.Times(1, 2) == 1 {
					continue // each step after one of them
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

// clean makes sure that nothing is left of what was received.
func (d crashedDir) wantNoLeftovers(had, step string) {
	d.t.Helper()
	for _, name := range []string{incomingFile, receivedFile} {
		if _, err := os.Stat(d.path(name)); !errors.Is(err, os.ErrNotExist) {
			d.t.Errorf("%s, %s: %s is still there: %v", had, step, name, err)
		}
	}
}

// A state file that ends before the newest snapshot, with nothing there to make it good, is refused, and so is a
// received one that is no state, or not that of the snapshot.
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
				t.Fatal("it was taken")
			}
			t.Log(err)
		})
	}
}
