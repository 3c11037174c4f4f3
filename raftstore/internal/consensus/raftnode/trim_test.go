package raftnode

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// TestTail checks that, as the log grows, tail.cut retains at least the requested number of bytes and not much more.
func TestTail(t *testing.T) {
	const step, bytes = 64, 300
	log := newTail(1000)
	last, grown := uint64(1000), int64(0)
	at := map[uint64]int64{last: grown}
	for range 200 {
		last, grown = last+3, grown+17
		at[last] = grown
		log.mark(last, grown, step)
		if !log.due(last, grown, step, false) {
			continue
		}
		behind := log.cut(last, grown, bytes)
		switch {
		case behind == 0 && grown >= bytes:
			t.Fatalf("after %d bytes nothing would be trimmed", grown)
		case behind == 0:
		case grown-at[behind] < bytes || grown-at[behind] > bytes+step/2:
			t.Fatalf("%d bytes are kept, of %d wanted", grown-at[behind], bytes)
		}
		log.noteSnapshot(last, grown, behind)
	}
	if len(log.marks) > (bytes/step+2)*marksPerSnapshot {
		t.Errorf("%d marks are remembered", len(log.marks))
	}
}

// TestTailOfSmallEntries checks that the number of entries triggers snapshots and truncation even when the byte limit
// is never reached.
func TestTailOfSmallEntries(t *testing.T) {
	log, taken := newTail(0), 0
	for last := uint64(1); last < 5*logEntries; last++ {
		if log.mark(last, int64(last), 1<<40); !log.due(last, int64(last), 1<<40, false) {
			continue
		}
		behind := log.cut(last, int64(last), 1<<40)
		if last-behind > 2*logEntries {
			t.Fatalf("%d entries are kept", last-behind)
		}
		log.noteSnapshot(last, int64(last), behind)
		taken++
	}
	if taken != 4 {
		t.Errorf("%d snapshots were due", taken)
	}
}

// countedReads is a log store that counts the entries that are read from it.
type countedReads struct {
	raftlog.Files
	reads *atomic.Int64
}

func (c countedReads) GetLog(index uint64, e *raft.Log) error {
	c.reads.Add(1)
	return c.Files.GetLog(index, e)
}

// TestTrimNowReadsLittle checks that TrimNow keeps LogBytes of the log, without reading all that it keeps.
func TestTrimNowReadsLittle(t *testing.T) {
	const entryBytes, kept, perMark = 2 << 10, 512, 512 / marksPerSnapshot
	var reads atomic.Int64
	m := &machine{entered: make(chan struct{}, 3*kept), let: make(chan struct{})}
	close(m.let)
	o := options(t, m, raftlog.Options{OpenFiles: func(path string, opts raftlog.Options) (raftlog.Files, error) {
		f, err := raftlog.OpenFiles(path, opts)
		return countedReads{f, &reads}, err
	}})
	o.LogBytes = kept * entryBytes
	n, err := Start(o)
	testutil.OK(t, err)
	defer n.Close()
	testutil.OK(t, n.Bootstrap([]Member{{ID: n.ID(), Address: "local"}}))
	n.StartElection(t.Context())
	<-n.Leads()
	for range 2 * kept / perMark {
		for range perMark + 1 {
			_, err := n.Propose(make([]byte, entryBytes))()
			testutil.OK(t, err)
		}
		reads.Store(0)
		testutil.OK(t, n.TrimNow(t.Context()))
	}
	// A periodic trim may have run too, but it reads nothing.
	if got := reads.Load(); got > 2*perMark {
		t.Errorf("the last trim read %d entries, want at most %d", got, 2*perMark)
	}
	first, err := o.Log.FirstIndex()
	testutil.OK(t, err)
	last, err := o.Log.LastIndex()
	testutil.OK(t, err)
	// A mark that is taken during a write can be off by the entries of that write, which is a single entry here.
	if got := last - first + 1; got < kept-1 || got > kept+1 {
		t.Errorf("the log has %d entries, want %d to %d", got, kept-1, kept+1)
	}
}

// largeMachine is a machine whose state file is much larger than any Raft log of a test.
type largeMachine struct{ *machine }

func (m largeMachine) Flushed() (uint64, int64) { return m.applied.Load(), 1 << 30 }

// memoryFiles keeps a Raft log in memory.
type memoryFiles struct{ *raft.InmemStore }

func openMemoryFiles(string, raftlog.Options) (raftlog.Files, error) {
	return memoryFiles{raft.NewInmemStore()}, nil
}

func (f memoryFiles) Get(key []byte) ([]byte, error) {
	value, _ := f.InmemStore.Get(key) // Its only error is a missing key, which is no error for raftlog.Files.
	return value, nil
}

func (memoryFiles) Close() error { return nil }

// TestLongLogIsKeptForFollower checks that a periodic trim keeps more than logEntries entries for a follower that lacks
// them.
func TestLongLogIsKeptForFollower(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const entries = logEntries + 100
		m := &machine{entered: make(chan struct{}, entries), let: make(chan struct{})}
		close(m.let)
		o := options(t, largeMachine{m}, raftlog.Options{OpenFiles: openMemoryFiles})
		n, err := Start(o)
		testutil.OK(t, err)
		defer n.Close()
		testutil.OK(t, n.Bootstrap([]Member{{ID: n.ID(), Address: "local"}}))
		n.StartElection(t.Context())
		<-n.Leads()
		testutil.OK(t, n.AddNonvoter("n2/00000002", "unreachable"))
		for range entries - 1 {
			n.Propose([]byte{0})
		}
		_, err = n.Propose([]byte{0})()
		testutil.OK(t, err)

		testutil.Eventually(t, "the trim takes its snapshot", func() bool {
			return n.raft.Stats()["last_snapshot_index"] != "0"
		})
		synctest.Wait()
		if first, err := o.Log.FirstIndex(); first != 1 || err != nil {
			t.Errorf("the log begins at %d (error %v), but the follower lacks all entries", first, err)
		}
	})
}

// TestFastWritesWakeTheTrim checks that the log stays within its usual size if it grows by several times LogBytes
// between two periodic trims. No time passes on the fake clock during the writes.
func TestFastWritesWakeTheTrim(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const entryBytes, perSnapshot = 1 << 10, 64
		const entries = 10 * perSnapshot
		m := &machine{entered: make(chan struct{}, entries), let: make(chan struct{})}
		close(m.let)
		o := options(t, m, raftlog.Options{OpenFiles: openMemoryFiles})
		o.LogBytes, o.Timing.Trim = perSnapshot*entryBytes, time.Hour
		n, err := Start(o)
		testutil.OK(t, err)
		defer n.Close()
		testutil.OK(t, n.Bootstrap([]Member{{ID: n.ID(), Address: "local"}}))
		n.StartElection(t.Context())
		<-n.Leads()
		for range entries {
			_, err := n.Propose(make([]byte, entryBytes))()
			testutil.OK(t, err)
			synctest.Wait()
			first, err := o.Log.FirstIndex()
			testutil.OK(t, err)
			if kept := n.LastIndex() - first; kept > 2*perSnapshot+2*perSnapshot/marksPerSnapshot {
				t.Fatalf("the log has %d entries, with a snapshot due every %d", kept, perSnapshot)
			}
		}
	})
}
