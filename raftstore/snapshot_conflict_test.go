package raftstore

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// The terms of a conflictHistory, before the one of its later entries.
const (
	earlyTerm = historyTerm - 2
	lostTerm  = historyTerm - 1 // in which a leader wrote what was never committed
)

// conflictHistory is aheadHistory whose first entries, up to aheadOwn, are of an earlier term.
func conflictHistory() *history {
	h := aheadHistory()
	for _, e := range h.entries[:aheadOwn] {
		e.Term = earlyTerm
	}
	return h
}

// strays has a follower, which has the history up to aheadOwn, take entries of another leader up to an index. They are
// never committed. One of them is a change of the membership.
func (f *follower) appendUncommitted(to uint64) {
	f.t.Helper()
	req := raft.AppendEntriesRequest{RPCHeader: f.header(), Term: lostTerm, Entries: f.h.entries[:aheadOwn],
		LeaderCommitIndex: aheadOwn}
	f.mustAppend(&req)
	f.wantState(aheadOwn)
	lost := &history{entries: req.Entries[:aheadOwn:aheadOwn], stamp: 2_000_000}
	lost.members("n2", "n3")
	for lost.last() < to {
		lost.command(addOp(5, lost.last(), "lost"))
	}
	strays := lost.entries[aheadOwn:]
	for _, e := range strays {
		e.Term = lostTerm
	}
	req.PrevLogEntry, req.Entries = aheadOwn, strays
	f.mustAppend(&req)
}

// agrees compares the log on disk with the history, and what Raft takes for its end.
func (f *follower) wantLogMatches(last, term uint64) {
	f.t.Helper()
	first, err := f.files.FirstIndex()
	testutil.OK(f.t, err)
	end, err := f.files.LastIndex()
	testutil.OK(f.t, err)
	for index := max(first, 1); index <= end; index++ {
		var e raft.Log
		if err := f.files.GetLog(index, &e); err != nil {
			f.t.Fatalf("entry %d of %d to %d: %v", index, first, end, err)
		}
		if want := f.h.entries[index-1]; e.Term != want.Term || !bytes.Equal(e.Data, want.Data) {
			f.t.Fatalf("entry %d is of term %d, and not that of the history, of term %d", index, e.Term, want.Term)
		}
	}
	f.wantLastEntry(last, term)
}

// ends compares what Raft takes for the end of its log.
func (f *follower) wantLastEntry(last, term uint64) {
	f.t.Helper()
	index, of := f.Raft.LastEntry()
	if (index != last || of != term) && index > 0 {
		f.t.Fatalf("Raft takes %d of term %d for the end of the log, want %d of term %d", index, of, last, term)
	}
}

// A leader says how far the log is committed before it has compared all of a follower's log with its own: what it has
// not compared is not committed by that.
func TestCommittedBeyondWhatWasCompared(t *testing.T) {
	testutil.Bubble(t, testCommittedBeyondWhatWasCompared)
}

func testCommittedBeyondWhatWasCompared(t *testing.T) {
	h := conflictHistory()
	f := newFollower(t, h, LogBolt)
	f.appendUncommitted(aheadOwn + 3)
	f.mustAppend(&raft.AppendEntriesRequest{RPCHeader: f.header(), Term: historyTerm, PrevLogEntry: aheadOwn,
		LeaderCommitIndex: aheadOwn + 3})
	f.append(aheadOwn+1, h.last())
	f.wantState(h.last())
}

// A follower has entries that were never committed, at the index of the snapshot that it is sent, or up to there, or
// beyond. They go with all that is before them, and the leader's next entries are taken, whether the follower is
// started again in between or not.
func TestSnapshotOverConflictingEntries(t *testing.T) {
	testutil.Large(t) // "make test" runs it without the race detector
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := conflictHistory()
		content := readStateFile(t, h.state(t, aheadContent))
		for _, to := range []uint64{aheadIndex - 1, aheadIndex, aheadIndex + 2, aheadIndex + 200} {
			for _, again := range []bool{false, true} {
				t.Logf("up to %d, started again: %v", to, again)
				f := newFollower(t, h, kind)
				f.appendUncommitted(to)
				f.install(aheadIndex, content)
				if again {
					f.restart()
				}
				f.append(aheadIndex+1, aheadIndex)
				f.wantMembers(aheadIndex)
				f.append(aheadIndex+1, aheadIndex+2)
				f.wantLogMatches(aheadIndex+2, historyTerm)
				f.append(aheadIndex+3, h.last())
				f.wantState(h.last())
				f.wantMembers(h.last())
				f.wantLogMatches(h.last(), historyTerm)
				f.wantSurvivesRestart()
				f.stop()
			}
		}
	})
}

// What a follower has behind the snapshot's last entry may be committed by its word, and is kept when that entry is the
// snapshot's (Raft thesis, figure 5.3).
func TestSnapshotKeepsEntriesThatFollow(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := conflictHistory()
		f := newFollower(t, h, kind)
		f.appendUpTo(1, aheadIndex+3, aheadOwn)
		f.install(aheadIndex, readStateFile(t, h.state(t, aheadContent)))
		f.wantLogMatches(aheadIndex+3, historyTerm)
		f.restart()
		f.wantLogMatches(aheadIndex+3, historyTerm)
		f.append(aheadIndex+4, h.last())
		f.wantState(h.last())
	})
}

// A node died while it installed a snapshot over entries that were never committed. They are gone after the next start,
// unless they were left by a version that kept them: then they go with the next snapshot.
func TestCrashOverConflictingEntries(t *testing.T) {
	testutil.Large(t) // "make test" runs it without the race detector
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := conflictHistory()
		content := readStateFile(t, h.state(t, aheadContent))
		for i, to := range []uint64{aheadIndex - 1, aheadIndex, aheadIndex + 2} {
			for j, step := range crashSteps {
				if (i+j)%testutil.Times(3, 1) != 0 {
					continue // "make soak" has each step with each end of the log
				}
				t.Logf("up to %d, %s", to, step.name)
				f := newFollower(t, h, kind)
				f.appendUncommitted(to)
				f.stop()
				step.leave(crashedDir{f, content})
				f.start()
				if !step.counts || step.noted {
					f.install(aheadIndex, content)
				}
				f.wantMembers(aheadIndex)
				f.append(aheadIndex+1, aheadIndex+2)
				f.wantLogMatches(aheadIndex+2, historyTerm)
				f.append(aheadIndex+3, h.last())
				f.wantState(h.last())
				f.wantSurvivesRestart()
				f.stop()
			}
		}
	})
}
