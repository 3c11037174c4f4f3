package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/test/statedump"
)

// wantRefused sends entries that follow an entry with the given index and term, and checks that the follower refuses
// them as contradicting a committed entry. A plain rejection would make the leader retry with older entries.
func (f *follower) wantRefused(index, term uint64, entries ...*raft.Log) {
	f.t.Helper()
	req := &raft.AppendEntriesRequest{RPCHeader: f.header(), Term: historyTerm, PrevLogEntry: index, PrevLogTerm: term,
		Entries: entries}
	var resp raft.AppendEntriesResponse
	if err := f.leader.AppendEntries(serverID("n3"), f.address(), req, &resp); err == nil {
		f.t.Fatalf("entries after index %d of term %d were not refused; success: %t", index, term, resp.Success)
	}
}

// TestFirstEntriesAfterSnapshotAreSentAgain checks requests whose preceding entry is only in a received snapshot, while
// the log has later entries. The follower must accept them if the preceding entry's term matches, and only then.
func TestFirstEntriesAfterSnapshotAreSentAgain(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := conflictHistory()
		// The content is ahead of the snapshot's index, so the applied entry cannot reveal a wrong term at that index.
		content := statedump.File(t, h.state(t, aheadOwn+1))
		for _, restarts := range []bool{false, true} {
			f := newFollower(t, h, kind)
			f.install(aheadOwn, content)
			f.appendUpTo(aheadOwn+1, aheadOwn+2, aheadOwn)
			if restarts {
				f.restart()
			}
			f.wantRefused(aheadOwn, lostTerm, h.entries[aheadOwn])
			f.wantRefused(aheadOwn-1, earlyTerm, &raft.Log{Index: aheadOwn, Term: lostTerm, Type: raft.LogNoop})

			f.append(aheadOwn+1, aheadOwn+2)
			f.wantLogMatches(aheadOwn+2, historyTerm)
			f.wantState(aheadOwn + 2)
			// The follower's own snapshot replaces the received one, whose last entry the leader still refers to.
			testutil.Until(t, func() error { return f.Raft.Snapshot(100) })
			f.append(aheadOwn+1, h.last())
			f.wantLogMatches(h.last(), historyTerm)
			f.wantSurvivesRestart()
			f.stop()
		}
	})
}

// TestFirstEntriesAfterSnapshotAreReplaced checks that a new leader can replace all entries that follow a received
// snapshot.
func TestFirstEntriesAfterSnapshotAreReplaced(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		h := conflictHistory()
		f := newFollower(t, h, kind)
		f.install(aheadOwn, statedump.File(t, h.state(t, aheadOwn)))
		f.mustAppend(&raft.AppendEntriesRequest{RPCHeader: f.header(), Term: historyTerm, PrevLogEntry: aheadOwn,
			Entries: []*raft.Log{
				{Index: aheadOwn + 1, Term: lostTerm, Type: raft.LogNoop},
				{Index: aheadOwn + 2, Term: lostTerm, Type: raft.LogNoop},
			}})
		f.append(aheadOwn+1, aheadOwn+1)
		f.wantLogMatches(aheadOwn+1, historyTerm)
		f.wantState(aheadOwn + 1)
	})
}

// TestTrimmedEntriesAreSentAgain checks a follower that has trimmed entries whose acknowledgement the leader has
// missed. It must acknowledge them again, because it refuses a snapshot that ends before its commit index.
func TestTrimmedEntriesAreSentAgain(t *testing.T) {
	forEachLogKind(t, func(t *testing.T, kind LogKind) {
		const committed = aheadBusy
		h := conflictHistory()
		f := newFollower(t, h, kind)
		f.appendUpTo(1, committed+2, committed)
		f.wantState(committed)
		f.takeSnapshot()
		if first, err := f.Log.FirstIndex(); first != committed+1 {
			t.Fatalf("the log starts at index %d, want %d: %v", first, committed+1, err)
		}

		f.append(1, aheadOwn)
		f.append(aheadOwn+1, committed)
		f.appendUpTo(aheadOwn+1, committed+1, committed)
		f.wantLogMatches(committed+2, historyTerm)
		f.wantState(committed)

		f.append(aheadOwn+1, h.last())
		f.wantLogMatches(h.last(), historyTerm)
		f.wantSurvivesRestart()
	})
}

// TestUncommittedPrecedingEntryIsCompared checks that the follower still compares a request's preceding entry with its
// log if that entry directly follows the committed entries.
func TestUncommittedPrecedingEntryIsCompared(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		h := conflictHistory()
		f := newFollower(t, h, LogBolt)
		f.appendUncommitted(aheadOwn + 3)
		req := &raft.AppendEntriesRequest{RPCHeader: f.header(), Term: historyTerm, PrevLogEntry: aheadOwn + 1,
			PrevLogTerm: historyTerm, Entries: h.entries[aheadOwn+1 : aheadOwn+2]}
		var resp raft.AppendEntriesResponse
		testutil.OK(t, f.leader.AppendEntries(serverID("n3"), f.address(), req, &resp))
		if resp.Success {
			t.Error("the follower accepted entries after an entry that differs from its own")
		}
	})
}
