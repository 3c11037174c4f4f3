package state

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
)

// TestCopyFailsIfItCannotGrow fails the fsync with which bbolt extends a compaction's copy. The transaction must not be
// repeated, because it has advanced the cursor of the first pass.
func TestCopyFailsIfItCannotGrow(t *testing.T) {
	m := newMachine(t, manualFlush)
	addMany(t, m, "session", 100, 1000)
	flush(t, m)
	c := newCompaction(t, m)
	testutil.OK(t, unix.Truncate(c.path, fileSize(c.to))) // The next transaction must now extend the copy.
	var err error
	hasFailed := testutil.FailCall(t, testutil.FileCall{Name: "fsync", File: "copy.db"}, 1, unix.ENOSPC, func() {
		_, err = c.copyFrom(nil)
	})
	if !hasFailed || !errors.Is(err, unix.ENOSPC) {
		t.Errorf("an fsync has failed: %t; the copy has %d sessions, and its error is %v",
			hasFailed, len(sessionsIn(t, c.to)), err)
	}
}

// flushWithFullDisk adds sessions to m and flushes them, but fails the nth fdatasync for lack of space. A commit has
// two: one for its pages, and one for the meta page, which readers see by then.
func flushWithFullDisk(t *testing.T, m *Machine, nth int) {
	t.Helper()
	m.flushMu.Lock() // Keep the background flusher out.
	defer m.flushMu.Unlock()
	addMany(t, m, "new", 1000, 10)
	var err error
	call := testutil.FileCall{Name: "fdatasync", File: "state.db"}
	if !testutil.FailCall(t, call, nth, unix.ENOSPC, func() { err = m.flushLocked() }) || err != nil {
		t.Fatalf("the flush has made too few calls, or has failed: %v", err)
	}
}

// TestBackupDuringFailedCommit checks that a failed commit aborts a backup if, and only if, it has freed the pages that
// the backup reads.
func TestBackupDuringFailedCommit(t *testing.T) {
	testutil.LargeButRaced(t)
	for nth, wantsAbort := range map[int]bool{1: false, 2: true} {
		m := newMachine(t, manualFlush)
		addMany(t, m, "old", 1000, 1000)
		r, err := m.Backup(0, 0, backup.Header{})
		testutil.OK(t, err)
		defer r.Close()
		first := make([]byte, 1)
		_, err = io.ReadFull(r, first)
		testutil.OK(t, err)

		flushWithFullDisk(t, m, nth)
		addMany(t, m, "later", 1000, 1000)
		flush(t, m)

		rest, err := io.ReadAll(r)
		if errors.Is(err, unix.ENOSPC) != wantsAbort || m.Damage() != nil {
			t.Errorf("after fdatasync %d has failed, the backup's error is %v, and the damage %v", nth, err, m.Damage())
		}
		if n := bytes.Count(append(first, rest...), []byte("old")); !wantsAbort && n < 1000 {
			t.Errorf("the backup has %d of 1000 sessions", n)
		}
	}
}

// TestCompactionDuringFailedCommit checks that a commit that has freed the pages of older transactions aborts a
// compaction, and is not retried while the compaction is still in such a transaction.
func TestCompactionDuringFailedCommit(t *testing.T) {
	m := newMachine(t, manualFlush)
	addMany(t, m, "old", 2*maxStepItems, 10)
	flush(t, m)
	paused, resume, result := make(chan struct{}), make(chan struct{}), make(chan error)
	go func() {
		steps := 0
		_, _, err := m.compact(t.Context(), func() (hurry bool, err error) {
			if steps++; steps == 2 { // The first step precedes the first transaction.
				close(paused)
				<-resume
			}
			return true, nil
		})
		result <- err
	}()
	<-paused

	aborted, retrying := make(chan struct{}), make(chan struct{})
	abort := m.defragmentation().abort
	m.defragmentation().abort = func(cause error) {
		abort(cause)
		if cause != nil {
			close(aborted)
		}
	}
	m.opts.Full = func(err error) {
		if err != nil {
			close(retrying)
		}
	}
	go func() {
		select {
		case <-aborted:
		case <-retrying:
		}
		testutil.WaitedFor(t, retrying, resume)
	}()
	flushWithFullDisk(t, m, 2)
	want := dump(t, m)
	if err := <-result; !errors.Is(err, unix.ENOSPC) || m.Damage() != nil {
		t.Errorf("the compaction's error is %v, and the damage %v", err, m.Damage())
	}
	compact(t, m)
	if dump(t, reopen(t, m)) != want {
		t.Error("the state has changed")
	}
}

// TestFailedReadAtStart fails each read of a start in turn. A start that succeeds must see the newest transaction.
func TestFailedReadAtStart(t *testing.T) {
	m := newMachine(t, manualFlush)
	for _, id := range []string{"a", "b"} { // Each of the two meta pages is the newer one once.
		applyNext(t, m, at(1), addOp(id, 1000, "data"))
		want, path := dump(t, m), m.path
		testutil.OK(t, m.Close())
		for nth, hasFailed := 1, true; hasFailed; nth++ {
			var err error
			hasFailed = testutil.FailCall(t, testutil.FileCall{Name: "pread", File: "state.db"}, nth, unix.EIO, func() {
				m, err = Open(path, manualFlush)
			})
			if err != nil && hasFailed {
				continue
			}
			testutil.OK(t, err)
			if dump(t, m) != want {
				t.Errorf("after read %d has failed, the start has loaded another state", nth)
			}
			testutil.OK(t, m.Close())
		}
		m = openAt(t, path, manualFlush)
	}
}
