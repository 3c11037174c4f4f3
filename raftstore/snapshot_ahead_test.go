package raftstore

import (
	"bytes"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/recoverer"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
	"github.com/distcache/distcache/raftstore/internal/storage/snapstore"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// These constants are log indexes and entry counts in the log that aheadHistory returns.
const (
	aheadOwn   = 4  // index of the follower's last log entry before it receives the snapshot
	aheadIndex = 7  // the log index given in the leader's InstallSnapshot request
	aheadBusy  = 12 // index of the last log entry before a long series of empty entries
	// aheadQuiet is the number of empty log entries needed to expire a client session. Each entry advances the time by
	// 5 s, for a total of 11 minutes.
	aheadQuiet   = 11 * 60 / 5
	aheadContent = 14 + aheadQuiet // index of the last log entry that the snapshot's data includes
)

// aheadHistory returns a Raft log for testing a snapshot that contains more entries than it claims. The InstallSnapshot
// request says that the snapshot ends at aheadIndex, but its data extends to aheadContent. The follower must not apply
// the entries in between again.
//
// Request deduplication could hide such a mistake. The log therefore advances the time until the deduplication state
// has expired.
func aheadHistory() *history {
	h := &history{stamp: 1_000_000}
	h.members("n1", "n3")
	h.command(addOp(1, 1, "old"), addOp(1, 2, "again"))
	h.command(addOp(1, 3, "removed"))
	h.command(addOp(1, 4, "own"))
	h.command(removeOp(1, 5, "own"))
	h.members("n1", "n2", "n3")
	h.command(addOp(1, 6, "last"))
	// The entries from here on come after aheadIndex, the index in the InstallSnapshot request.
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
	// The snapshot's data ends at index aheadContent, so it does not include the following entries. The first add
	// operation repeats an earlier request, and must be recognized as a duplicate.
	h.command(addOp(9, 1, "later"), removeOp(9, 2, "old"))
	h.command(addOp(9, 3, "removed"), addOp(9, 4, "again"), removeOp(9, 5, "short"))
	h.members("n1", "n3")
	h.command(addOp(9, 6, "end"))
	return h
}

// statuses returns the formatted results of applying the log entry at index to a state machine that has applied all
// earlier entries.
func (h *history) statuses(t *testing.T, index uint64) string {
	return applyEntry(t, h.state(t, index-1), h.entries[index-1])
}

// applyEntry applies the log entry e to m and returns the formatted results.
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

// TestContentAheadOfTheIndex checks a snapshot that claims to end at one log index, but contains the effects of later
// entries too. After the snapshot is installed, those entries must not be applied again. New entries must give the same
// results as on a node that applied the whole log.
func TestContentAheadOfTheIndex(t *testing.T) {
	t.Parallel()
	h := aheadHistory()
	m := h.state(t, aheadOwn)
	snapshots, err := snapstore.Open(t.TempDir(), m.Stream)
	testutil.OK(t, err)
	sink := receive(t, snapshots, h, aheadIndex, statedump.File(t, h.state(t, aheadContent)))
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
		if err := statedump.Diff(statedump.Lines(t, m), h.dump(t, max(index, aheadContent))); err != nil {
			t.Fatalf("after entry %d: %v", index, err)
		}
	}
}

// receive creates a snapshot at the given index of h, writes content to it, and returns the sink without closing it.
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

// replayFrom returns an iterator that sends the follower the log entries after the given index, one per step. The long
// series of empty entries counts as a single step. The iterator yields the follower's last log index before the first
// step and after each step.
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

// TestFollowerWithContentAhead checks a snapshot that claims to end at one log index, but contains the effects of later
// entries too. A follower that installs it must accept the entries after the claimed index, and end up with the
// leader's state and membership. The test restarts the follower at various points.
func TestFollowerWithContentAhead(t *testing.T) {
	testutil.LargeButRaced(t)
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		bytes := statedump.File(t, h.state(t, aheadContent))
		// In each round, "after" is the log index at which the follower restarts, and "own" is the index at which it
		// takes its own snapshot. Zero means never.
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

// TestRecoverFromContentAhead checks Recover on a node whose state, received as a snapshot, is ahead of its Raft log.
// New entries must get indexes beyond the state's index, so that they are not skipped.
func TestRecoverFromContentAhead(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := aheadHistory()
		f := newFollower(t, h, kind)
		f.append(1, aheadOwn)
		f.install(aheadIndex, statedump.File(t, h.state(t, aheadContent)))
		f.append(aheadIndex+1, aheadIndex+2)
		f.stop()
		id := datadir.NewIdentity("n3")
		id.Incarnation, id.Phase = "00000001", datadir.PhaseMember
		testutil.OK(t, id.Save(f.dir))
		found, err := recoverer.Recover(t.Context(), f.dir, nil, true, nil)
		if err != nil || found.LastIndex != aheadContent {
			t.Fatalf("%+v, %v: the last entry is %d", found, err, aheadContent)
		}
		for i := range 2 {
			s, err := Open(Config{Dir: f.dir, Name: "n3", RaftLog: kind})
			testutil.OK(t, err)
			if last := s.Status().LastIndex; last < aheadContent {
				t.Errorf("the log ends at index %d, before the state's index", last)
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

// forEachLogKind runs f in a subtest for each Raft log backend.
func forEachLogKind(t *testing.T, f func(*testing.T, LogKind)) {
	t.Parallel()
	for _, kind := range raftlog.Kinds {
		testutil.RunBubble(t, kind.String(), func(t *testing.T) { f(t, LogKind(kind)) })
	}
}
