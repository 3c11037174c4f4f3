package walfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// testSegmentSize is a small segment size that holds only a couple of dozen entries.
const testSegmentSize = 8192

func open(t testing.TB, dir string) *Log {
	t.Helper()
	l, err := Open(dir, Options{segment: testSegmentSize})
	testutil.OK(t, err)
	return l
}

func logEntry(i uint64) *raft.Log {
	return &raft.Log{Index: i, Term: 1 + i/10, Data: bytes.Repeat([]byte{byte(i)}, 300+int(i))}
}

func store(t testing.TB, l *Log, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		if err := l.StoreLog(logEntry(i)); err != nil {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
}

// checkEntries checks that l contains exactly the entries with indexes from through to.
func checkEntries(t testing.TB, l *Log, from, to uint64) {
	t.Helper()
	first, err := l.FirstIndex()
	last, err2 := l.LastIndex()
	if err != nil || err2 != nil || first != from || last != to {
		t.Fatalf("entries %d to %d, want %d to %d (%v, %v)", first, last, from, to, err, err2)
	}
	for i := from; i <= to; i++ {
		var e raft.Log
		if err := l.GetLog(i, &e); err != nil || e.Index != i || !bytes.Equal(e.Data, logEntry(i).Data) {
			t.Fatalf("entry %d: index %d, %d bytes, %v", i, e.Index, len(e.Data), err)
		}
	}
}

func closeLog(t testing.TB, l *Log) {
	t.Helper()
	testutil.OK(t, l.Close())
}

func segments(t testing.TB, dir string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	testutil.OK(t, err)
	return list
}

func TestKeepsEntriesAndVotes(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "wal")
	l := open(t, dir)
	testutil.OK(t, l.SetUint64([]byte("CurrentTerm"), 7))
	store(t, l, 1, 60)
	testutil.OK(t, l.DeleteRange(1, 30))
	testutil.OK(t, l.DeleteRange(51, 60))
	store(t, l, 51, 55)
	for range 2 {
		closeLog(t, l)
		l = open(t, dir)
		checkEntries(t, l, 31, 55)
	}
	if n, err := l.GetUint64([]byte("CurrentTerm")); n != 7 || err != nil {
		t.Errorf("got term %d, %v; want 7", n, err)
	}
	closeLog(t, l)
	if keys, err := Keys(dir); err != nil || fmt.Sprint(keys) != "[CurrentTerm]" {
		t.Errorf("got keys %v, %v; want [CurrentTerm]", keys, err)
	}
}

func TestFilesArePrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "wal")
	l := open(t, dir)
	store(t, l, 1, 60)
	closeLog(t, l)
	if fi, err := os.Stat(dir); err != nil || fi.Mode().Perm() != 0o700 {
		t.Errorf("directory: %v, %v", fi.Mode(), err)
	}
	list, err := os.ReadDir(dir)
	if err != nil || len(list) < 3 {
		t.Fatalf("%d files, %v", len(list), err)
	}
	for _, f := range list {
		if fi, err := f.Info(); err != nil || fi.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", f.Name(), fi.Mode(), err)
		}
	}
}

// TestEntriesAfterASnapshot checks that StoreLogs accepts a gap in the indexes only if a snapshot covers the gap.
func TestEntriesAfterASnapshot(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "wal")
	snapshot := uint64(0)
	l, err := Open(dir, Options{segment: testSegmentSize, Covered: func() uint64 { return snapshot }})
	testutil.OK(t, err)
	store(t, l, 1, 40)
	snapshot = 98
	if err := l.StoreLog(logEntry(100)); err == nil {
		t.Fatal("an entry was accepted after a gap that no snapshot covers")
	}
	checkEntries(t, l, 1, 40)
	snapshot = 99
	store(t, l, 100, 140)
	checkEntries(t, l, 100, 140)
	store(t, l, 141, 141)
	if err := l.StoreLog(logEntry(150)); err == nil {
		t.Fatal("an entry was accepted after a gap that no snapshot covers")
	}
	closeLog(t, l)
	l = open(t, dir)
	checkEntries(t, l, 100, 141)
	closeLog(t, l)
}

// crashingMeta is a metadata store that simulates a crash by rejecting all writes once dead is set.
type crashingMeta struct {
	metadb.BoltMetaDB
	dead bool
}

func (d *crashingMeta) CommitState(s types.PersistentState) error {
	if d.dead {
		return errors.New("crash")
	}
	return d.BoltMetaDB.CommitState(s)
}

// TestCrashBeforeNextFile checks recovery from a crash after the write that filled a segment, but before the next
// segment was started.
func TestCrashBeforeNextFile(t *testing.T) {
	dir := t.TempDir()
	meta := new(crashingMeta)
	w, err := wal.Open(dir, wal.WithMetaStore(meta), wal.WithSegmentSize(testSegmentSize))
	testutil.OK(t, err)
	meta.dead = true
	last := uint64(0)
	for err == nil {
		last++
		err = w.StoreLog(logEntry(last))
	}
	testutil.OK(t, w.Close())
	l := open(t, dir)
	checkEntries(t, l, 1, last-1)
	store(t, l, last, last+50)
	checkEntries(t, l, 1, last+50)
	closeLog(t, l)
	l = open(t, dir)
	checkEntries(t, l, 1, last+50)
	closeLog(t, l)
}

// TestNextSegmentFails checks that StoreLogs reports the underlying cause when the next segment cannot be created, and
// that the stored entries stay intact.
func TestNextSegmentFails(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	const obstacle = "00000000000000000024-0000000000000001.wal"
	write(t, filepath.Join(dir, obstacle), nil)
	last := uint64(0)
	var err error
	for err == nil {
		last++
		err = l.StoreLog(logEntry(last))
	}
	if !errors.Is(err, os.ErrExist) || last != 24 || strings.Contains(err.Error(), "sealed") {
		t.Fatalf("entry %d: %v", last, err)
	}
	closeLog(t, l)
	l = open(t, dir)
	checkEntries(t, l, 1, last-1)
	store(t, l, last, 60)
	closeLog(t, l)
}

// unwritable is a metadata store whose writes fail with EIO.
type unwritable struct{ types.MetaStore }

func (unwritable) CommitState(types.PersistentState) error { return syscall.EIO }

// TestMetaWriteFails checks that StoreLogs reports the underlying cause when a failed metadata write keeps the next
// segment from being started.
func TestMetaWriteFails(t *testing.T) {
	failed := new(failure)
	l := &Log{LogStore: sealed{}, failed: failed}
	if err := l.StoreLog(logEntry(1)); !errors.Is(err, types.ErrSealed) {
		t.Errorf("without a recorded failure: got %v, want ErrSealed", err)
	}
	m := &metaStore{MetaStore: unwritable{}, failed: failed}
	if err := m.CommitState(types.PersistentState{}); err != syscall.EIO {
		t.Errorf("CommitState = %v", err)
	}
	if err := l.StoreLog(logEntry(1)); !errors.Is(err, syscall.EIO) || strings.Contains(err.Error(), "sealed") {
		t.Errorf("StoreLog = %v", err)
	}
}

// sealed is a fake log whose writes fail with types.ErrSealed, as raft-wal's do when the newest segment is full and the
// next one could not be created.
type sealed struct{ raft.LogStore }

func (sealed) LastIndex() (uint64, error)  { return 0, nil }
func (sealed) StoreLogs([]*raft.Log) error { return types.ErrSealed }

// TestTornWrite checks that a crash that leaves only some sectors of the last write on disk rolls the log back to its
// state before that write.
func TestTornWrite(t *testing.T) {
	// fill is the number of log entries in the write that the simulated crash interrupts. Eight entries fill the
	// segment, so that write also includes the segment's index frame.
	for _, fill := range []uint64{2, 8} {
		for seed := range uint64(20) {
			t.Run(fmt.Sprintf("%d entries, seed %d", fill, seed), func(t *testing.T) {
				dir := t.TempDir()
				l := open(t, dir)
				store(t, l, 1, 5)
				path := segments(t, dir)[0]
				before := read(t, path)
				var es []*raft.Log
				for i := range fill {
					// Each entry is longer than a sector, so a sector can be lost without damaging any frame header.
					es = append(es, &raft.Log{Index: 6 + i, Term: 1, Data: bytes.Repeat([]byte{1}, 2000)})
				}
				testutil.OK(t, l.StoreLogs(es))
				torn := read(t, path)
				closeLog(t, l)

				// Simulate a torn write by losing one of its sectors. If seed is even, lose further random sectors.
				r := rand.New(rand.NewPCG(seed, 1))
				begin := 0
				for before[begin] == torn[begin] {
					begin++
				}
				end := len(bytes.TrimRight(torn, "\x00"))
				lost := begin + r.IntN(end-begin)
				for at := begin / 512 * 512; at < len(torn); at += 512 {
					if seed%2 == 0 && r.IntN(2) == 0 || at == lost/512*512 {
						clear(torn[at:min(at+512, len(torn))])
						copy(torn[at:], before[min(at, len(before)):min(at+512, len(before))])
					}
				}
				dir2 := t.TempDir()
				initMetaOnly(t, dir2)
				write(t, filepath.Join(dir2, filepath.Base(path)), torn)

				l = open(t, dir2)
				checkEntries(t, l, 1, 5)
				store(t, l, 6, 60)
				closeLog(t, l)
				l = open(t, dir2)
				checkEntries(t, l, 1, 60)
				closeLog(t, l)
			})
		}
	}
}

// initMetaOnly creates a log in dir whose metadata lists only the first segment, and removes that segment's file.
func initMetaOnly(t *testing.T, dir string) {
	t.Helper()
	closeLog(t, open(t, dir))
	testutil.OK(t, os.Remove(segments(t, dir)[0]))
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	testutil.OK(t, err)
	return b
}

func write(t testing.TB, path string, b []byte) {
	t.Helper()
	testutil.OK(t, os.WriteFile(path, b, 0o600))
}

// sample creates a log with several segments and returns the contents of its files by name.
func sample(t testing.TB) map[string][]byte {
	t.Helper()
	dir := t.TempDir()
	l := open(t, dir)
	store(t, l, 1, 60)
	testutil.OK(t, l.SetUint64([]byte("CurrentTerm"), 7))
	testutil.OK(t, l.DeleteRange(58, 60))
	store(t, l, 58, 63)
	closeLog(t, l)
	all := make(map[string][]byte)
	for _, path := range append(segments(t, dir), filepath.Join(dir, metadb.FileName)) {
		all[filepath.Base(path)] = read(t, path)
	}
	return all
}

// openDamaged opens a damaged copy of a log. all maps the log's file names to their contents. In the copy, the named
// file has the given content instead, or is missing if content is nil.
func openDamaged(t testing.TB, all map[string][]byte, name string, content []byte) error {
	t.Helper()
	dir := t.TempDir()
	for n, b := range all {
		if n == name {
			b = content
		}
		if b != nil {
			write(t, filepath.Join(dir, n), b)
		}
	}
	l, err := Open(dir, Options{segment: testSegmentSize})
	if err != nil {
		return err
	}
	defer closeLog(t, l)
	// Open may accept damage that is confined to one entry, because package raftlog detects it.
	altered := 0
	for i := uint64(1); i <= 63; i++ {
		var e raft.Log
		err := boltfile.Mapped(func() error { return l.GetLog(i, &e) })
		if err != nil || e.Index != i || !bytes.Equal(e.Data, logEntry(i).Data) {
			altered++
		}
	}
	if last, err := l.LastIndex(); err != nil || last != 63 || altered > 1 {
		t.Errorf("%s: opened with %d altered entries, and last index %d (%v)", name, altered, last, err)
	}
	return nil
}

func TestDamage(t *testing.T) {
	all := sample(t)
	r := rand.New(rand.NewPCG(3, 4))
	names := make([]string, 0, len(all))
	tail := ""
	for name := range all {
		names = append(names, name)
		if name != metadb.FileName {
			tail = max(tail, name)
		}
	}
	if len(names) < 5 {
		t.Fatalf("only %d files", len(names))
	}
	for _, name := range names {
		whole := all[name]
		used := len(bytes.TrimRight(whole, "\x00"))
		if name != tail { // Skip the last segment, which a crash can legitimately leave missing.
			checkDamaged(t, name+" missing", openDamaged(t, all, name, nil))
			checkDamaged(t, name+" of other content", openDamaged(t, all, name, []byte("something else altogether")))
			if name != metadb.FileName {
				checkDamaged(t, name+" empty", openDamaged(t, all, name, []byte{}))
			}
		}
		for range 10 {
			n := 1 + r.IntN(used-1)
			checkDamaged(t, fmt.Sprintf("%s cut at %d of %d", name, n, used), openDamaged(t, all, name, whole[:n]))
		}
		if name == metadb.FileName {
			continue
		}
		lastWrite := used
		if name == tail {
			// Corrupt only the first half of the newest segment. Damage to its final write would look like a write
			// interrupted by a crash, which is not an error.
			lastWrite = used / 2
		}
		for range 50 {
			b := bytes.Clone(whole)
			at := r.IntN(lastWrite)
			b[at] ^= byte(1 + r.IntN(255))
			if err := openDamaged(t, all, name, b); err != nil {
				checkDamaged(t, fmt.Sprintf("%s changed at %d of %d", name, at, used), err)
			}
		}
	}
}

// TestDamagedLastWrites checks that damaged writes at the end of the log are kept if they are known to be synced, and
// dropped as torn otherwise.
func TestDamagedLastWrites(t *testing.T) {
	t.Parallel()
	const last = 4
	for from := uint64(1); from <= last; from++ {
		for synced, want := range map[uint64]uint64{last: last, from - 1: from - 1} {
			dir := t.TempDir()
			l := open(t, dir)
			store(t, l, 1, last)
			closeLog(t, l)
			for i := from; i <= last; i++ {
				testutil.Damage(t, segments(t, dir)[0], logEntry(i).Data)
			}
			l, err := Open(dir, Options{segment: testSegmentSize, Synced: func() uint64 { return synced }})
			testutil.OK(t, err)
			if got, err := l.LastIndex(); err != nil || got != want {
				t.Errorf("damaged from %d, synced to %d: last index %d (%v), want %d", from, synced, got, err, want)
			}
			store(t, l, want+1, want+1)
			closeLog(t, l)
		}
	}
}

func checkDamaged(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, ErrDamaged) && !errors.Is(err, boltfile.ErrDamaged) && !errors.Is(err, level.ErrLater) {
		t.Errorf("%s: %v, want ErrDamaged", what, err)
	}
}

func TestDamagedList(t *testing.T) {
	all := sample(t)
	dir := t.TempDir()
	path := filepath.Join(dir, metadb.FileName)
	change := func(f func(*types.PersistentState)) []byte {
		write(t, path, all[metadb.FileName])
		db, err := boltfile.Open(path)
		testutil.OK(t, err)
		err = db.Update(func(tx *bbolt.Tx) error {
			b := tx.Bucket([]byte(metadb.MetaBucket))
			var s types.PersistentState
			if err := json.Unmarshal(b.Get([]byte(metadb.MetaKey)), &s); err != nil {
				return err
			}
			f(&s)
			raw, err := json.Marshal(s)
			if err != nil {
				return err
			}
			return b.Put([]byte(metadb.MetaKey), raw)
		})
		testutil.OK(t, errors.Join(err, db.Close()))
		return read(t, path)
	}
	testutil.OK(t, openDamaged(t, all, metadb.FileName, change(func(*types.PersistentState) {})))
	for what, f := range map[string]func(*types.PersistentState){
		"a gap":        func(s *types.PersistentState) { s.Segments = append(s.Segments[:1], s.Segments[2:]...) },
		"no last file": func(s *types.PersistentState) { s.Segments = s.Segments[:1] },
		"files swapped": func(s *types.PersistentState) {
			s.Segments[0], s.Segments[1] = s.Segments[1],
				s.Segments[0]
		},
		"another codec":      func(s *types.PersistentState) { s.Segments[0].Codec = 5 },
		"an id to be reused": func(s *types.PersistentState) { s.NextSegmentID = 1 },
		"another index":      func(s *types.PersistentState) { s.Segments[0].IndexStart = 32 },
	} {
		checkDamaged(t, what, openDamaged(t, all, metadb.FileName, change(f)))
	}
}

// TestReadWhileTrimmed checks that GetLog retries when a segment is deleted and closed during the read.
func TestReadWhileTrimmed(t *testing.T) {
	l := &Log{LogStore: &trimmed{closed: 3}}
	if err := l.GetLog(1, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("deleted entry: got %v, want ErrLogNotFound", err)
	}
}

// trimmed is a fake log whose GetLog fails with os.ErrClosed a set number of times, and then reports that the entry is
// not found.
type trimmed struct {
	raft.LogStore
	closed int
}

func (l *trimmed) GetLog(uint64, *raft.Log) error {
	if l.closed--; l.closed >= 0 {
		return &os.PathError{Op: "read", Path: "00000000000000000001-0000000000000000.wal", Err: os.ErrClosed}
	}
	return raft.ErrLogNotFound
}

// TestLaterVersion checks that Open rejects a segment written by a newer version of raft-wal, without modifying it.
func TestLaterVersion(t *testing.T) {
	dir := t.TempDir()
	l := open(t, dir)
	store(t, l, 1, 5)
	closeLog(t, l)
	path := segments(t, dir)[0]
	whole := read(t, path)
	end := len(bytes.TrimRight(whole, "\x00"))
	end += -end & (frameSize - 1)

	frame := []byte{9, 0, 0, 0, 3, 0, 0, 0, 'n', 'e', 'w', 0, 0, 0, 0, 0}
	commit := binary.LittleEndian.AppendUint32([]byte{commitFrame, 0, 0, 0}, crc32.Checksum(frame, castagnoli))
	another := bytes.Clone(whole)
	copy(another[end:], append(bytes.Clone(frame), commit...))
	version := bytes.Clone(whole)
	version[versionAt] = 1
	for what, content := range map[string][]byte{"another kind of frame": another, "another version": version} {
		write(t, path, content)
		if _, err := Open(dir, Options{segment: testSegmentSize}); !errors.Is(err, level.ErrLater) {
			t.Errorf("%s: %v", what, err)
		}
		if !bytes.Equal(read(t, path), content) {
			t.Errorf("%s: the file was changed", what)
		}
	}

	// Turn the write that has the unknown frame kind into an incomplete write. It cannot have been acknowledged, so
	// Open may erase it.
	copy(another[end+len(frame):], make([]byte, frameSize))
	write(t, path, another)
	l = open(t, dir)
	checkEntries(t, l, 1, 5)
	store(t, l, 6, 60)
	closeLog(t, l)
}

func FuzzScan(f *testing.F) {
	si := types.SegmentInfo{ID: 1, BaseIndex: 1, Codec: wal.CodecBinaryV1}
	for _, b := range sample(f) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := scanSegment(b, si); err == nil && (s.end > len(b) || s.torn > len(b) || s.index > uint64(s.end)) {
			t.Errorf("%+v of %d bytes", s, len(b))
		}
	})
}
