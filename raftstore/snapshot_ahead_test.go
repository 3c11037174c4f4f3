package raftstore

import (
	"bytes"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
)

// The indexes in aheadHistory.
const (
	aheadOwn     = 4               // the follower was there until here
	aheadIndex   = 7               // the leader's snapshot
	aheadBusy    = 12              // after which nothing happens for a while
	aheadQuiet   = 11 * 60 / 5     // entries that make a process be forgotten: no entry counts for more than 5 s
	aheadContent = 14 + aheadQuiet // what its stream holds
)

// aheadHistory has, between the announced index and what the stream holds, what must not happen twice. The processes
// that asked for it have been forgotten by then: no result on record stands in for the rule that such entries are
// skipped.
func aheadHistory() *history {
	h := &history{stamp: 1_000_000}
	h.members("n1", "n3")
	h.command(addOp(1, 1, "old"), addOp(1, 2, "again"))
	h.command(addOp(1, 3, "removed"))
	h.command(addOp(1, 4, "own"))
	h.command(removeOp(1, 5, "own"))
	h.members("n1", "n2", "n3")
	h.command(addOp(1, 6, "last"))
	// The snapshot is announced here.
	h.command(addOp(7, 1, "short"), removeOp(8, 1, "removed"))
	h.command(removeOp(8, 2, "short"))
	h.command(removeOp(7, 2, "again"))
	h.members("n1", "n2")
	h.command(addOp(8, 3, "again"))
	for range aheadQuiet {
		h.stamp += 5000
		h.command()
	}
	h.command(addOp(9, 1, "later"))
	h.members("n1", "n3", "n4")
	// The stream ends here.
	h.command(addOp(9, 1, "later"), removeOp(9, 2, "old")) // the first is asked again
	h.command(addOp(9, 3, "removed"), addOp(9, 4, "again"), removeOp(9, 5, "short"))
	h.members("n1", "n3")
	h.command(addOp(9, 6, "end"))
	return h
}

// statuses are the results of an entry's operations, as a machine that was at the entry before gives them.
func (h *history) statuses(t *testing.T, index uint64) string {
	return applyEntry(t, h.state(t, index-1), h.entries[index-1])
}

// applyEntry gives a machine the next entry, and says what that came to.
func applyEntry(t testing.TB, m *state.Machine, e *raft.Log) string {
	t.Helper()
	if e.Type == raft.LogConfiguration {
		m.Advance(e.Index, e.Term)
		return "a configuration"
	}
	statuses, err := m.Apply(e.Index, e.Term, e.Data)
	testutil.OK(t, err)
	return fmt.Sprint(statuses)
}

// What the stream of a snapshot holds beyond the index at which it was announced does not happen again when the log
// brings it; what comes after that happens as if the log had brought it all.
func TestContentAheadOfTheIndex(t *testing.T) {
	t.Parallel()
	h := aheadHistory()
	m := h.state(t, aheadOwn)
	snapshots, err := snapstore.Open(t.TempDir(), m.Stream)
	testutil.OK(t, err)
	sink := receive(t, snapshots, h, aheadIndex, readStateFile(t, h.state(t, aheadContent)))
	testutil.OK(t, sink.Close())
	_, r, err := snapshots.Open(sink.ID())
	testutil.OK(t, err)
	defer r.Close()
	testutil.OK(t, m.Install(r.(*snapstore.Received).Name()))
	for index := uint64(aheadIndex + 1); index <= h.last(); index++ {
		got, want := applyEntry(t, m, h.entries[index-1]), "[]"
		if e := h.entries[index-1]; index > aheadContent || e.Type == raft.LogConfiguration {
			want = h.statuses(t, index)
		}
		if got != want {
			t.Errorf("entry %d gave %v, want %v", index, got, want)
		}
		if err := DiffDumps(dump(t, m), h.dump(t, max(index, aheadContent))); err != nil {
			t.Fatalf("after entry %d: %v", index, err)
		}
	}
}

// receive writes a snapshot into a sink, which is not closed.
func receive(t *testing.T, snapshots *snapstore.Store, h *history, index uint64, content []byte) *snapstore.Sink {
	t.Helper()
	c, made := h.configurationAt(index)
	sink, err := snapshots.Create(1, index, historyTerm, c, made, nil)
	testutil.OK(t, err)
	if _, err := sink.Write(content); err != nil {
		t.Fatal(err)
	}
	return sink.(*snapstore.Sink)
}

// follows has the node get the entries of aheadHistory behind an index one by one, but for those with which nothing
// happens, and gives the index that it is at, from the beginning on.
func (f *follower) replayFrom(at uint64) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for yield(at) && at < f.h.last() {
			first := at + 1
			if at++; at > aheadBusy {
				at = max(at, aheadBusy+aheadQuiet)
			}
			f.append(first, at)
		}
	}
}

// A follower that has received a snapshot goes on from the index at which it was announced, whatever its stream holds,
// and comes to the leader's state and membership; also when it is started again somewhere on the way.
func TestFollowerWithContentAhead(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		bytes := readStateFile(t, h.state(t, aheadContent))
		// own is the entry after which it takes a snapshot, after the one after which it is started again; 0: never.
		own := uint64(0)
		for _, after := range []uint64{0, aheadIndex, aheadIndex + 2, aheadContent - 2, aheadContent, aheadContent +
			1, h.last()} {
			f := newFollower(t, h, kind)
			f.append(1, aheadOwn)
			f.wantState(aheadOwn)
			f.install(aheadIndex, bytes)
			f.wantState(aheadContent)
			f.wantMembers(aheadIndex)
			for index := range f.replayFrom(aheadIndex) {
				if index == own {
					f.takeSnapshot()
				}
				f.wantMembers(index)
				if index == after {
					f.restart()
					f.append(index+1, index)
					f.wantState(max(index, aheadContent))
					f.wantMembers(index)
				}
			}
			f.wantState(h.last())
			f.wantSurvivesRestart()
			f.stop()
			own = after
		}
	})
}

// A node that has received a snapshot, and not yet the log up to what the snapshot held, is all that is left of its
// cluster. What the cluster is asked from then on comes after that.
func TestRecoverFromContentAhead(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		f := newFollower(t, h, kind)
		f.append(1, aheadOwn)
		f.install(aheadIndex, readStateFile(t, h.state(t, aheadContent)))
		f.append(aheadIndex+1, aheadIndex+2)
		f.stop()
		id := datadir.NewIdentity("n3")
		id.Incarnation, id.Phase = "00000001", datadir.PhaseMember
		testutil.OK(t, id.Save(f.dir))
		found, err := Recover(t.Context(), f.dir, nil, true)
		if err != nil || found.LastIndex != aheadContent {
			t.Fatalf("%+v, %v: the last entry is %d", found, err, aheadContent)
		}
		for i := range 2 {
			s, err := Open(Config{Dir: f.dir, Name: "n3", RaftLog: kind})
			testutil.OK(t, err)
			if last := s.Status().LastIndex; last < aheadContent {
				t.Errorf("its log ends at %d, before what the state holds", last)
			}
			key := fmt.Append(nil, "new ", i)
			if err := s.Add(t.Context(), key, key, time.Hour); err != nil {
				t.Error(err)
			}
			if got, err := s.Get(t.Context(), key); !bytes.Equal(got, key) {
				t.Errorf("%q, %v", got, err)
			}
			testutil.OK(t, s.Close())
		}
	})
}

// forEachLogKind runs a test for each kind of log.
func forEachLogKind(t *testing.T, f func(*testing.T, LogKind)) {
	t.Parallel()
	for _, kind := range raftlog.Kinds {
		testutil.RunBubble(t, kind.String(), func(t *testing.T) { f(t, kind) })
	}
}
