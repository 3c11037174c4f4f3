package state

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// A takenSnapshot is a copy of the state file, with the applied index at the time it was requested.
type takenSnapshot struct {
	asked uint64
	bytes []byte
}

// checkCopy installs snapshot s on a new machine, applies the rest of log, and checks the results and the final state.
func checkCopy(t *testing.T, s takenSnapshot, log [][]byte, results [][]entry.Result, want string) {
	t.Helper()
	other := newMachine(t, manualFlush)
	applyNext(t, other, at(1), addOp("of its own", 1000, "data"))
	testutil.OK(t, installSnapshot(other, s.bytes))
	from, _ := other.Applied()
	if from < s.asked {
		t.Fatalf("the copy holds %d, and was asked for at %d", from, s.asked)
	}
	if flushed, _ := other.Flushed(); flushed != from {
		t.Errorf("flushed %d, applied %d", flushed, from)
	}
	// Replay from the index at which the snapshot was requested. Entries that it already contains must be skipped.
	for i := s.asked; i < uint64(len(log)); i++ {
		got, err := other.Apply(i+1, 1, log[i])
		testutil.OK(t, err)
		if i < from && got != nil || i >= from && fmt.Sprint(got) != fmt.Sprint(results[i]) {
			t.Fatalf("entry %d after a copy at %d: %v, want %v", i+1, from, got, results[i])
		}
	}
	if got := dump(t, other); got != want {
		t.Fatalf("the two differ\n%.2000s\n%.2000s", got, want)
	}
	other.Close()
	if other = openAt(t, other.path, manualFlush); dump(t, other) != want {
		t.Fatal("the state differs after reopening")
	}
}

// TestCopyUnderApply checks that a snapshot taken concurrently with Apply is consistent and covers at least the entries
// applied before it was requested. A machine that installs it must continue as if it had applied those entries itself.
func TestCopyUnderApply(t *testing.T) {
	const seed, entries = 11, 600
	g := newGenerator(seed)
	var log [][]byte
	for range entries {
		h, ops := g.entry()
		log = append(log, encode(h, ops...))
	}
	m := newMachine(t, Options{FlushInterval: time.Millisecond})
	results := make([][]entry.Result, entries)
	var wg sync.WaitGroup
	stop := make(chan struct{})
	snapshots := make(chan takenSnapshot, 1000)
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			asked, _ := m.Applied()
			select {
			case snapshots <- takenSnapshot{asked, snapshotBytes(t, m)}:
			default:
			}
		}
	})
	for i, e := range log {
		var err error
		if results[i], err = m.Apply(uint64(i+1), 1, e); err != nil {
			t.Fatal(err)
		}
		if i%100 == 50 {
			<-snapshots // wait until at least one more snapshot has been taken
		}
	}
	close(stop)
	wg.Wait()
	close(snapshots)
	want, tried := dump(t, m), 0
	for s := range snapshots {
		if tried++; tried > 8 {
			break
		}
		checkCopy(t, s, log, results, want)
	}
}

// TestInstallRefuses checks that Install rejects anything but an intact state file, and keeps the current state.
func TestInstallRefuses(t *testing.T) {
	donor := newMachine(t, manualFlush)
	applyNext(t, donor, at(1), addOp("a", 1000, "data"))
	good := snapshotBytes(t, donor)
	other := filepath.Join(t.TempDir(), "bolt")
	db, err := boltfile.Open(other) // an empty bbolt file
	testutil.OK(t, err)
	db.Close()
	empty, err := os.ReadFile(other)
	testutil.OK(t, err)
	m := newMachine(t, manualFlush)
	applyNext(t, m, at(1), addOp("mine", 1000, "data"))
	for name, r := range map[string][]byte{
		"nothing":       nil,
		"half":          good[:len(good)/2],
		"all but one":   good[:len(good)-1],
		"text":          []byte("this is no state"),
		"another bbolt": empty,
	} {
		if err := installSnapshot(m, r); err == nil {
			t.Errorf("%s was installed", name)
		}
		if get(t, m, "mine") != "data" {
			t.Fatalf("%s: the state is gone", name)
		}
	}
	if err := m.Install(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	applyNext(t, m, at(1), addOp("more", 1000, "data"))
	flush(t, m)
	if err := installSnapshot(m, good); err != nil || get(t, m, "a") != "data" || m.Len() != 1 {
		t.Errorf("%v, %d sessions", err, m.Len())
	}
}

// TestInstallFails checks that if a snapshot cannot be renamed over the state file, the machine calls Failed once and
// all later calls return errors.
func TestInstallFails(t *testing.T) {
	failed := make(chan error, 10)
	m := newMachine(t, Options{FlushInterval: time.Millisecond, Failed: func(err error) { failed <- err }})
	applyNext(t, m, at(1), addOp("a", 1000, "data"))
	good := snapshotBytes(t, m)
	// Make the rename fail: a file cannot replace a directory.
	testutil.OK(t, os.Remove(m.path))
	testutil.OK(t, os.Mkdir(m.path, 0o700))
	if err := installSnapshot(m, good); err == nil {
		t.Fatal("Install succeeded, want an error")
	}
	if err := <-failed; err == nil {
		t.Error("Failed was called with a nil error")
	}
	if _, _, err := m.Get(Sessions, []byte("a"), 0); err == nil {
		t.Error("a read found data in a file that is not there")
	}
	if _, err := m.Apply(9, 1, encode(at(1))); err == nil {
		t.Error("Apply succeeded on a failed machine")
	}
	if err := m.Flush(); err == nil {
		t.Error("Flush succeeded on a failed machine")
	}
	m.Flushed()
	m.Close()
	if len(failed) != 0 {
		t.Error("Failed was called more than once")
	}
}

// TestFailedWrite checks that a write error on the state file stops the machine: Failed is called once, and Apply,
// Flush and Stream return errors.
func TestFailedWrite(t *testing.T) {
	failed := make(chan error, 10)
	m := newMachine(t, Options{FlushInterval: time.Millisecond, Failed: func(err error) { failed <- err }})
	applyNext(t, m, at(1), addOp("old", 1000, "data"))
	flush(t, m)
	m.db.Close()
	applyNext(t, m, at(1), addOp("new", 1000, "data"))
	why := <-failed
	if why == nil || !strings.Contains(why.Error(), m.path) {
		t.Errorf("Failed was called with %v", why)
	}
	for range 3 {
		if _, err := m.Apply(9, 1, encode(at(1))); err == nil {
			t.Error("Apply succeeded on a failed machine")
		}
		if err := m.Flush(); err == nil {
			t.Error("Flush succeeded on a failed machine")
		}
		if _, _, err := m.Stream(); err == nil {
			t.Error("Stream succeeded on a failed machine")
		}
	}
	m.Close()
	if len(failed) != 0 {
		t.Error("Failed was called more than once")
	}
}

// TestDiskFull checks that the machine stops cleanly when its state file cannot grow. It runs in a child process with a
// file size limit.
func TestDiskFull(t *testing.T) {
	testutil.Large(t)
	cmd := exec.Command(os.Args[0], "-test.run=^TestDiskFullChild$", "-test.v")
	cmd.Env = append(os.Environ(), "STATE_CHILD="+t.TempDir())
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("stopped cleanly")) {
		t.Fatalf("%v\n%.4000s", err, out)
	}
}

func TestDiskFullChild(t *testing.T) {
	dir := os.Getenv("STATE_CHILD")
	if dir == "" {
		t.Skip("run by TestDiskFull")
	}
	signal.Ignore(syscall.SIGXFSZ)
	failed := make(chan error, 10)
	path := filepath.Join(dir, "state.db")
	m := openAt(t, path, Options{FlushInterval: 20 * time.Millisecond, Failed: func(err error) { failed <- err }})
	applyNext(t, m, at(1), addOp("old", 1000, "data"))
	flush(t, m)
	held, _ := m.Flushed()
	fi, err := os.Stat(path)
	testutil.OK(t, err)
	var limit syscall.Rlimit
	setRlimitField(&limit.Cur, fi.Size())
	limit.Max = limit.Cur
	testutil.OK(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	for i := 0; ; i++ {
		index, _ := m.Applied()
		e := encode(at(1), addOp(fmt.Sprint(i), 1000, string(make([]byte, 30000))))
		if _, err := m.Apply(index+1, 1, e); err != nil {
			break
		}
		if i > 10000 {
			t.Fatal("the file grew beyond its limit")
		}
	}
	if err := <-failed; err == nil {
		t.Error("Failed was called with a nil error")
	}
	if err := m.Flush(); err == nil {
		t.Error("Flush succeeded on a failed machine")
	}
	if _, _, err := m.Get(Sessions, []byte("old"), 0); err == nil {
		t.Error("Get succeeded on a failed machine")
	}
	m.Close()
	m = openAt(t, path, manualFlush)
	if now, _ := m.Applied(); now < held || get(t, m, "old") != "data" {
		t.Errorf("the file holds %d, and held %d before", now, held)
	}
	if len(failed) != 0 {
		t.Error("Failed was called more than once")
	}
	t.Log("stopped cleanly")
}

// setRlimitField sets a field of a [syscall.Rlimit], which is signed on FreeBSD and unsigned elsewhere.
func setRlimitField[T int64 | uint64](field *T, n int64) { *field = T(n) }
