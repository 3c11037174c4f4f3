package raftlog

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
)

// memoryLog is an in-memory implementation of Files whose entries and values a test can corrupt.
type memoryLog struct {
	*raft.InmemStore
	io.Closer
	values map[string][]byte
}

func newMemoryLog() memoryLog {
	return memoryLog{InmemStore: raft.NewInmemStore(), Closer: io.NopCloser(nil), values: map[string][]byte{}}
}

// openWithFiles opens a Log that uses f as its storage backend, and closes it when the test ends.
func openWithFiles(t *testing.T, f Files, opts Options) *Log {
	t.Helper()
	opts.OpenFiles = func(string, Options) (Files, error) { return f, nil }
	opts.Dir = t.TempDir()
	l, err := Open(opts)
	testutil.OK(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func (m memoryLog) Set(key, value []byte) error {
	m.values[string(key)] = bytes.Clone(value)
	return nil
}

func (m memoryLog) Get(key []byte) ([]byte, error) {
	return bytes.Clone(m.values[string(key)]), nil
}

// TestCorruptEntryIsDetected checks that flipping any bit of an entry's term, type, data or extensions makes the read
// fail.
func TestCorruptEntryIsDetected(t *testing.T) {
	for name, e := range map[string]raft.Log{
		"command": {Index: 7, Term: 3, Type: raft.LogCommand, Data: []byte("operations")},
		"configuration": {
			Index: 7, Term: 3, Type: raft.LogConfiguration, Data: []byte("servers"), Extensions: []byte("more")},
		"no-op": {Index: 7, Term: 3, Type: raft.LogNoop},
	} {
		m := newMemoryLog()
		l := openWithFiles(t, m, Options{}).disk
		before := e
		testutil.OK(t, l.StoreLogs([]*raft.Log{&e}))
		if e.Type != before.Type || !bytes.Equal(e.Extensions, before.Extensions) || !bytes.Equal(e.Data, before.Data) {
			t.Errorf("%s: StoreLogs modified the caller's entry to %+v", name, e)
		}
		var got, stored raft.Log
		if err := l.GetLog(7, &got); err != nil || got.Term != 3 || got.Type != e.Type ||
			!bytes.Equal(got.Data, e.Data) || !bytes.Equal(got.Extensions, e.Extensions) {
			t.Errorf("%s: read as %+v, %v", name, got, err)
		}
		testutil.OK(t, m.GetLog(7, &stored))
		changed := func(what string, change func(e *raft.Log)) {
			c := stored
			c.Data, c.Extensions = bytes.Clone(stored.Data), bytes.Clone(stored.Extensions)
			change(&c)
			testutil.OK(t, m.StoreLog(&c))
			if err := l.GetLog(7, &got); !errors.Is(err, ErrDisk) {
				t.Errorf("%s: after corrupting %s: got %v, want ErrDisk", name, what, err)
			}
		}
		for bit := range 64 {
			changed("its term", func(e *raft.Log) { e.Term ^= 1 << bit })
		}
		for bit := range 8 {
			changed("its type", func(e *raft.Log) { e.Type ^= 1 << bit })
			for i := range stored.Data {
				changed("its data", func(e *raft.Log) { e.Data[i] ^= 1 << bit })
			}
			for i := range stored.Extensions {
				changed("its extensions", func(e *raft.Log) { e.Extensions[i] ^= 1 << bit })
			}
		}
		changed("its checksum by removing it", func(e *raft.Log) { e.Extensions = nil })
	}
}

// TestMisplacedEntryIsDetected checks that a read fails if the backend returns an intact entry with the wrong index.
func TestMisplacedEntryIsDetected(t *testing.T) {
	l := openWithFiles(t, misplaced{newMemoryLog()}, Options{}).disk
	testutil.OK(t, l.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}))
	if err := l.GetLog(1, new(raft.Log)); !errors.Is(err, ErrDisk) {
		t.Errorf("backend returned entry 2 for index 1: got %v, want ErrDisk", err)
	}
}

// misplaced is a faulty log that returns entry index+1 when asked for entry index.
type misplaced struct{ memoryLog }

func (m misplaced) GetLog(index uint64, e *raft.Log) error { return m.memoryLog.GetLog(index+1, e) }

// TestCorruptVoteIsDetected checks that a read fails if the stored term or vote has a flipped bit, or if the two values
// are swapped.
func TestCorruptVoteIsDetected(t *testing.T) {
	m := newMemoryLog()
	l := openWithFiles(t, m, Options{})
	term, candidate := []byte("CurrentTerm"), []byte("LastVoteCand")
	if n, err := l.GetUint64(term); n != 0 || err != nil {
		t.Errorf("missing term: got %d, %v; want 0, nil", n, err)
	}
	testutil.OK(t, errors.Join(l.SetUint64(term, 1<<40+5), l.Set(candidate, []byte("n1"))))
	check := func() error {
		n, err := l.GetUint64(term)
		v, err2 := l.Get(candidate)
		if err == nil && err2 == nil && (n != 1<<40+5 || string(v) != "n1") {
			t.Errorf("got wrong term %d and candidate %q without an error", n, v)
		}
		return errors.Join(err, err2)
	}
	testutil.OK(t, check())
	whole := maps.Clone(m.values)
	for key, value := range whole {
		for bit := range 8 * len(value) {
			m.values[key] = bytes.Clone(value)
			m.values[key][bit/8] ^= 1 << (bit % 8)
			if err := check(); !errors.Is(err, ErrDisk) {
				t.Errorf("after flipping bit %d of %s: got %v, want ErrDisk", bit, key, err)
			}
		}
		m.values[key] = value
	}
	vote := string(voteKey)
	m.values[string(term)], m.values[vote] = whole[vote], whole[string(term)]
	if err := check(); !errors.Is(err, ErrDisk) {
		t.Errorf("swapped values: got %v, want ErrDisk", err)
	}
}

// brokenLog is a log whose reads all fail with err.
type brokenLog struct {
	memoryLog
	err error
}

func (b brokenLog) FirstIndex() (uint64, error)    { return 0, b.err }
func (b brokenLog) LastIndex() (uint64, error)     { return 0, b.err }
func (b brokenLog) GetLog(uint64, *raft.Log) error { return b.err }
func (b brokenLog) Get([]byte) ([]byte, error)     { return nil, b.err }

// TestReadErrorIsDiskError checks that a read error from the storage library is reported as a disk error that names the
// file, and that raft.ErrLogNotFound is passed through unchanged.
func TestReadErrorIsDiskError(t *testing.T) {
	reads := map[string]func(d *disk) error{
		"FirstIndex": func(d *disk) error { _, err := d.FirstIndex(); return err },
		"LastIndex":  func(d *disk) error { _, err := d.LastIndex(); return err },
		"GetLog":     func(d *disk) error { return d.GetLog(1, new(raft.Log)) },
		"Get":        func(d *disk) error { _, err := d.Get([]byte("LastVoteCand")); return err },
		"GetUint64":  func(d *disk) error { _, err := d.GetUint64([]byte("CurrentTerm")); return err },
	}
	for name, read := range reads {
		cause := errors.New("msgpack decode error")
		err := read(&disk{files: brokenLog{err: cause}, path: "/data/raft.db", fail: func(error) {}})
		if !errors.Is(err, ErrDisk) || !errors.Is(err, cause) || !strings.Contains(err.Error(), "/data/raft.db") {
			t.Errorf("%s: %v", name, err)
		}
		if err := read(&disk{files: brokenLog{err: raft.ErrLogNotFound}}); err != raft.ErrLogNotFound {
			t.Errorf("%s: got %v, want ErrLogNotFound", name, err)
		}
	}
}

// TestReadDoesNotReuseBuffers checks that reading into a reused raft.Log does not overwrite its previous byte slices,
// which may be in use elsewhere.
func TestReadDoesNotReuseBuffers(t *testing.T) {
	for _, kind := range Kinds {
		l, err := Open(Options{Dir: t.TempDir(), Kind: kind})
		testutil.OK(t, err)
		defer l.Close()
		testutil.OK(t, l.StoreLog(&raft.Log{Index: 1, Data: []byte("new")}))
		others := []byte("others")
		e := raft.Log{Index: 2, Data: others, Extensions: others}
		if err := l.disk.GetLog(3, &e); !errors.Is(err, raft.ErrLogNotFound) || e.Index != 2 {
			t.Error(e.Index, err)
		}
		if err := l.disk.GetLog(1, &e); err != nil || string(e.Data) != "new" || len(e.Extensions) > 0 {
			t.Errorf("%q, %q, %v", e.Data, e.Extensions, err)
		}
		if string(others) != "others" {
			t.Errorf("GetLog overwrote the previous buffer with %q", others)
		}
	}
}

// unwritable is a log whose Set always fails with EIO.
type unwritable struct{ memoryLog }

func (unwritable) Set([]byte, []byte) error { return syscall.EIO }

// TestVoteOnABrokenDisk checks that a failed write of the term or vote terminates the calling goroutine. Returning the
// error would make Raft panic, and blocking would keep the node from closing.
func TestVoteOnABrokenDisk(t *testing.T) {
	failed := make(chan error, 1)
	l := openWithFiles(t, unwritable{newMemoryLog()}, Options{Fail: func(err error) { failed <- err }})
	l.Started(func() bool { return false })
	ended := make(chan bool)
	go func() {
		back := false
		defer func() { ended <- back }()
		_ = l.SetUint64([]byte("CurrentTerm"), 2)
		back = true
	}()
	if <-ended {
		t.Error("SetUint64 returned, want the goroutine to exit")
	}
	if why := <-failed; !errors.Is(why, ErrDisk) || !errors.Is(why, syscall.EIO) || l.Broken() != why {
		t.Errorf("Fail received %v, want ErrDisk wrapping EIO", why)
	}
}
