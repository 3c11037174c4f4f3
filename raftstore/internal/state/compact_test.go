package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

// newSparseMachine returns a machine whose state file is mostly free pages, because most of its sessions have expired.
func newSparseMachine(t testing.TB, path string, o Options) *Machine {
	t.Helper()
	m := openAt(t, path, o)
	data, ops := strings.Repeat("x", 1000), []entry.Op(nil)
	for i := range 1500 {
		timeout := uint64(1000)
		if i%100 == 0 {
			timeout = 1_000_000
		}
		ops = append(ops, addOp(fmt.Sprintf("session %d", i), timeout, data))
	}
	applyNext(t, m, entry.Header{Stamp: 1}, ops...)
	flush(t, m)
	applyNext(t, m, entry.Header{Stamp: 2000}, addOp("last", 1_000_000, "y"))
	flush(t, m)
	return m
}

func compact(t testing.TB, m *Machine) (before, after int64) {
	t.Helper()
	before, after, err := m.Compact(t.Context())
	testutil.OK(t, err)
	return before, after
}

// waitForCompaction waits until the current compaction, if any, has closed the old state file.
func waitForCompaction(m *Machine) {
	m.mu.Lock()
	c := m.compacting
	m.mu.Unlock()
	if c != nil {
		<-c.done
	}
}

// TestCompactProgress checks that CompactProgress counts bytes while a compaction runs, and returns zeros afterwards.
func TestCompactProgress(t *testing.T) {
	m := newMachine(t, manualFlush)
	const large, small = 4, 1000
	for i := range large {
		page := partOf(wire.DoStore, fmt.Sprint("page", i), make([]byte, copyBytes/2), time.Minute)
		applyNext(t, m, withOutOfLine, changeOf(page))
	}
	for i := range small {
		applyNext(t, m, withOutOfLine, addOp(fmt.Sprint(i), 1_000_000, "data"))
	}
	flush(t, m)
	c := newCompaction(t, m)
	c.abort, c.done = func(error) {}, make(chan struct{})
	testutil.OK(t, c.begin())
	var percents []int64
	for next := []byte{}; next != nil; {
		var err error
		next, err = c.copyFrom(next)
		testutil.OK(t, err)
		copied, all := m.CompactProgress()
		percents = append(percents, 100*copied/all)
	}
	if want := []int64{49, 99, 100}; !slices.Equal(percents, want) {
		t.Errorf("the progress is %v percent, want %v", percents, want)
	}
	c.end()
	if copied, all := m.CompactProgress(); copied != 0 || all != 0 {
		t.Errorf("afterwards %d of %d are copied", copied, all)
	}
}

func TestCompact(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	m := newSparseMachine(t, path, manualFlush)
	want := dump(t, m)
	before, after := compact(t, m)
	if _, size := m.Flushed(); size != after || before < 1_500_000 || after > 200_000 {
		t.Errorf("from %d to %d bytes, and the file has %d", before, after, size)
	}
	if got := dump(t, m); got != want {
		t.Error("compaction changed the state")
	}
	fi, err := os.Stat(path)
	if err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", fi, err)
	}
	if _, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Millisecond}); err == nil {
		t.Error("the new state file is not locked")
	}
	// The machine must keep working after the compaction has replaced its state file.
	applyNext(t, m, entry.Header{Stamp: 2001}, addOp("more", 1_000_000, "z"), removeOp("session 0"))
	want = dump(t, m)
	waitForCompaction(m)
	before, after = compact(t, m)
	if after > before {
		t.Errorf("from %d to %d bytes", before, after)
	}
	testutil.OK(t, m.Close())
	if got := dump(t, openAt(t, path, manualFlush)); got != want {
		t.Error("the state differs after reopening the file")
	}
}

// TestCompactWhileApplying checks that a machine that is compacted repeatedly while applying entries ends in the same
// state as one that is never compacted.
func TestCompactWhileApplying(t *testing.T) {
	t.Run("Compact", func(t *testing.T) { compactWhileApplying(t, compact) })
	t.Run("Defragment", func(t *testing.T) { compactWhileApplying(t, defragment) })
}

func compactWhileApplying(t *testing.T, compact func(testing.TB, *Machine) (before, after int64)) {
	path := filepath.Join(t.TempDir(), "state.db")
	m := openAt(t, path, Options{FlushInterval: time.Millisecond, FlushBytes: 2000})
	other := newMachine(t, manualFlush)
	applied := make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		g := newGenerator(7)
		for n := uint64(1); n <= 1500 || ctx.Err() == nil; n++ {
			h, ops := g.entry()
			b := encode(h, ops...)
			_, err := m.Apply(n, 1, b)
			_, err2 := other.Apply(n, 1, b)
			for _, op := range ops {
				_, _, err3 := m.Get(Sessions, op.ID, 0)
				err = errors.Join(err, err3)
			}
			if err := errors.Join(err, err2); err != nil {
				applied <- err
				return
			}
		}
		applied <- nil
	}()
	for range 20 {
		waitForCompaction(m)
		compact(t, m)
	}
	stop()
	testutil.OK(t, <-applied)
	waitForCompaction(m)
	compact(t, m) // compact while some changes may still be unflushed
	if dump(t, m) != dump(t, other) {
		t.Error("compaction changed the state")
	}
	testutil.OK(t, m.Close())
	if dump(t, openAt(t, path, manualFlush)) != dump(t, other) {
		t.Error("the state differs after reopening the file")
	}
}

// TestCompactAfterCrash checks that after a crash during compaction, both the old and the new state file open with the
// same state, and Open removes the partial copy.
func TestCompactAfterCrash(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state.db")
	m := newSparseMachine(t, path, manualFlush)
	want := dump(t, m)
	testutil.CopyFile(t, path, filepath.Join(dir, "before.db"))
	compact(t, m)
	testutil.CopyFile(t, path, filepath.Join(dir, "after.db"))
	for _, name := range []string{"before.db", "after.db"} {
		left := filepath.Join(dir, name)
		testutil.OK(t, os.WriteFile(left+boltfile.CopySuffix, []byte("half a copy"), 0o600))
		if got := dump(t, openAt(t, left, manualFlush)); got != want {
			t.Errorf("%s: the state differs after the crash", name)
		}
		if _, err := os.Stat(left + boltfile.CopySuffix); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: the partial copy was not removed", name)
		}
	}
}

func TestCompactAborted(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state.db")
	m := newSparseMachine(t, path, manualFlush)
	want := dump(t, m)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := m.Compact(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	testutil.OK(t, os.Mkdir(path+boltfile.CopySuffix, 0o700))
	testutil.OK(t, os.WriteFile(filepath.Join(path+boltfile.CopySuffix, "x"), nil, 0o600))
	if _, _, err := m.Compact(t.Context()); err == nil {
		t.Error("Compact succeeded although a directory blocks its temporary file")
	}
	testutil.OK(t, os.RemoveAll(path+boltfile.CopySuffix))
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
		t.Errorf("%v, %v", files, err)
	}
	if got := dump(t, m); got != want {
		t.Error("compaction changed the state")
	}
	if m.journal != nil {
		t.Error("the aborted compaction still tracks flushed keys")
	}
	compact(t, m)
}

// TestCompactUnderStream checks that a snapshot stream opened before a compaction still delivers the complete old file.
func TestCompactUnderStream(t *testing.T) {
	dir := t.TempDir()
	m := newSparseMachine(t, filepath.Join(dir, "state.db"), manualFlush)
	want := dump(t, m)
	size, r, err := m.Stream()
	testutil.OK(t, err)
	compact(t, m)
	if _, _, err := m.Compact(t.Context()); !errors.Is(err, ErrBusy) {
		t.Errorf("while the old file is read: %v", err)
	}
	if got := dump(t, m); got != want {
		t.Error("compaction changed the state")
	}
	b, err := io.ReadAll(r)
	if err != nil || int64(len(b)) != size {
		t.Errorf("%d bytes of %d, %v", len(b), size, err)
	}
	r.Close()
	waitForCompaction(m)
	sent := filepath.Join(dir, "sent.db")
	testutil.OK(t, os.WriteFile(sent, b, 0o600))
	if got := dump(t, openAt(t, sent, manualFlush)); got != want {
		t.Error("the streamed file has a different state")
	}
	// Close aborts an open stream without waiting for its reader.
	_, r, err = m.Stream()
	testutil.OK(t, err)
	defer r.Close()
	compact(t, m)
	testutil.OK(t, m.Close())
}

// TestInstallEndsCompact checks that installing a snapshot takes priority over a concurrent compaction.
func TestInstallEndsCompact(t *testing.T) {
	dir := t.TempDir()
	sent := newSparseMachine(t, filepath.Join(dir, "sent.db"), manualFlush)
	want := dump(t, sent)
	for range testutil.Times(3, 10) {
		m := newSparseMachine(t, filepath.Join(t.TempDir(), "state.db"), manualFlush)
		testutil.CopyFile(t, filepath.Join(dir, "sent.db"), filepath.Join(dir, "received.db"))
		compacted := make(chan error, 1)
		go func() {
			_, _, err := m.Compact(t.Context())
			compacted <- err
		}()
		testutil.OK(t, m.Install(filepath.Join(dir, "received.db")))
		if err := <-compacted; err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, ErrBusy) {
			t.Error(err)
		}
		if got := dump(t, m); got != want {
			t.Error("the state is not the one installed")
		}
		m.Close()
	}
}
