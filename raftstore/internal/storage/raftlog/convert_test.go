package raftlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// covers returns a callback for Convert that reports index as the index of the newest snapshot.
func covers(index uint64) func() (uint64, error) { return func() (uint64, error) { return index, nil } }

// few and many are the numbers of entries in a short and a long test log. The long log takes more than one write to
// convert.
const few, many = 20, 1000

// createLog returns a new data directory with a log of n entries starting at index first, a current term of 9 and a
// vote.
func createLog(t *testing.T, kind Kind, first, n uint64) string {
	t.Helper()
	dir := t.TempDir()
	f, err := Open(Options{Dir: dir, Kind: kind})
	testutil.OK(t, err)
	defer f.Close()
	storeEntries(t, f, first, first+n-1)
	for _, err := range []error{
		f.SetUint64([]byte("CurrentTerm"), 9),
		f.SetUint64([]byte("LastVoteTerm"), 8),
		f.Set([]byte("LastVoteCand"), []byte("127.0.0.1:1")),
	} {
		testutil.OK(t, err)
	}
	return dir
}

func storeEntries(t *testing.T, f *Log, first, last uint64) {
	t.Helper()
	var es []*raft.Log
	for i := first; i <= last; i++ {
		es = append(es, &raft.Log{
			Index: i, Term: 1 + i/300, Type: raft.LogType(i % 2), Data: bytes.Repeat([]byte{byte(i)}, int(i%700)),
			Extensions: []byte{byte(i)}[:i%2], AppendedAt: time.Unix(int64(i), 123456789),
		})
	}
	testutil.OK(t, f.StoreLogs(es))
}

// checkConvertedLog checks that dir holds the log written by createLog, in the given kind, and no leftover files.
func checkConvertedLog(t *testing.T, dir string, kind Kind, first, n uint64) {
	t.Helper()
	f, err := Open(Options{Dir: dir, Kind: kind})
	testutil.OK(t, err)
	defer f.Close()
	for _, name := range Names() {
		if there, err := fsutil.Exists(filepath.Join(dir, name)); err != nil || there != (name == kind.File()) {
			t.Errorf("%s: exists = %v, error %v; want only the log itself to exist", name, there, err)
		}
	}
	a, err := f.FirstIndex()
	b, err2 := f.LastIndex()
	if err != nil || err2 != nil || a != first || b != first+n-1 {
		t.Fatalf("unexpected entry range %d to %d (%v, %v)", a, b, err, err2)
	}
	for i := first; i < first+n; i++ {
		var e raft.Log
		if err := f.GetLog(i, &e); err != nil || e.Index != i || e.Term != 1+i/300 || e.Type != raft.LogType(i%2) ||
			!bytes.Equal(e.Data, bytes.Repeat([]byte{byte(i)}, int(i%700))) || len(e.Extensions) != int(i%2) ||
			!e.AppendedAt.Equal(time.Unix(int64(i), 123456789)) {
			t.Fatalf("entry %d: %d of term %d, %d bytes, %v, %v", i, e.Index, e.Term, len(e.Data), e.AppendedAt, err)
		}
	}
	for name, want := range map[string]uint64{"CurrentTerm": 9, "LastVoteTerm": 8} {
		if n, err := f.GetUint64([]byte(name)); n != want || err != nil {
			t.Errorf("%s is %d, %v", name, n, err)
		}
	}
	if b, err := f.Get([]byte("LastVoteCand")); string(b) != "127.0.0.1:1" || err != nil {
		t.Errorf("candidate %q, %v", b, err)
	}
}

func TestConvert(t *testing.T) {
	dir := createLog(t, Bolt, 17, many)
	for _, to := range []Kind{WAL, WAL, Bolt, Bolt, WAL} {
		before, err := fsutil.Exists(filepath.Join(dir, to.File()))
		testutil.OK(t, err)
		c, err := Convert(t.Context(), dir, to, covers(0))
		testutil.OK(t, err)
		if c.Done == before || c.Done && (c.First != 17 || c.Last != 1016 || c.Entries != 1000 ||
			c.Term != 9 || c.Bytes == 0) {
			t.Errorf("to %s: %+v", to, c)
		}
		checkConvertedLog(t, dir, to, 17, many)
	}
}

func TestConvertEmptyLog(t *testing.T) {
	dir := t.TempDir()
	f, err := Open(Options{Dir: dir, Kind: WAL})
	testutil.OK(t, err)
	f.Close()
	for _, to := range []Kind{Bolt, WAL} {
		if c, err := Convert(t.Context(), dir, to, covers(0)); err != nil || !c.Done || c.Entries != 0 {
			t.Errorf("to %s: %+v, %v", to, c, err)
		}
	}
}

// TestConvertInterrupted checks that after a crash at any step of a conversion, the next Convert (in either direction)
// or Open finds an intact log.
func TestConvertInterrupted(t *testing.T) {
	testutil.LargeButRaced(t)
	partly := func(t *testing.T, path string) {
		t.Helper()
		if fi, err := os.Stat(path); err != nil || !fi.IsDir() {
			testutil.OK(t, os.Truncate(path, 5000))
			return
		}
		list, err := os.ReadDir(path)
		if err != nil || len(list) == 0 {
			t.Fatalf("got %d files, %v; want at least one", len(list), err)
		}
		testutil.OK(t, os.Remove(filepath.Join(path, list[0].Name())))
	}
	const all = 6
	for _, to := range Kinds {
		for done := range all + 1 {
			for _, within := range []bool{false, true} { // whether the crash happens in the middle of the next step
				t.Run(fmt.Sprintf("to %s, %d steps, %v", to, done, within), func(t *testing.T) {
					t.Parallel()
					for i, next := range []string{"again", "back", "start"} {
						// In a short test run, retry the conversion in only one of the two directions.
						if i == done%2 && testutil.Times(1, 2) == 1 {
							continue
						}
						c := conversion{Conversion: Conversion{From: to.other(), To: to},
							dir: createLog(t, to.other(), 5, few)}
						steps := c.steps(t.Context())
						if len(steps) != all {
							t.Fatalf("got %d steps, want %d", len(steps), all)
						}
						for _, step := range steps[:done] {
							testutil.OK(t, step())
						}
						switch {
						case within && done == 0:
							testutil.OK(t, steps[0]())
							partly(t, c.path(to, newSuffix))
						case within && done == all-1:
							partly(t, c.path(to.other(), oldSuffix))
						case within:
							continue
						}
						continueWith(t, c.dir, next, to, done > 3)
					}
				})
			}
		}
	}
}

// continueWith simulates what an operator does after an interrupted conversion of the log to another file format, and
// checks that the log is intact. The next parameter names the action: "again" (repeat the conversion), "back" (convert
// back) or "start" (start the node). The past parameter is true if the conversion had already switched to the new log.
func continueWith(t *testing.T, dir, next string, to Kind, past bool) {
	t.Helper()
	kind := to.other()
	if past {
		kind = to
	}
	var err error
	switch next {
	case "again":
		_, err = Convert(t.Context(), dir, to, covers(0))
		kind = to
	case "back":
		_, err = Convert(t.Context(), dir, to.other(), covers(0))
		kind = to.other()
	default:
		if f, err := Open(Options{Dir: dir, Kind: kind.other()}); err == nil {
			f.Close()
			t.Fatalf("%s: Open as kind %s succeeded, want an error", next, kind.other())
		} else if other := new(OtherKindError); !errors.As(err, &other) || !errors.Is(err, ErrForeign) ||
			other.Dir != dir {
			t.Fatalf("%s: %v", next, err)
		}
	}
	if err != nil {
		t.Fatalf("%s: %v", next, err)
	}
	checkConvertedLog(t, dir, kind, 5, few)
}

func TestConvertIsRefused(t *testing.T) {
	refused := func(what, dir string, want error, text string) {
		t.Helper()
		_, err := Convert(t.Context(), dir, WAL, covers(0))
		if err == nil || want != nil && !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", what, err)
		}
	}
	dir := createLog(t, Bolt, 1, few)
	testutil.OK(t, os.Rename(filepath.Join(dir, "raft.db"), filepath.Join(dir, "elsewhere")))
	refused("no log", dir, ErrForeign, "has no raft log")

	dir = createLog(t, Bolt, 1, few)
	testutil.OK(t, os.Mkdir(filepath.Join(dir, "wal"), 0o700))
	refused("two logs", dir, ErrForeign, "two raft logs, raft.db and wal")
	if f, err := Open(Options{Dir: dir, Kind: WAL}); !errors.Is(err, ErrForeign) {
		t.Errorf("two logs: %v, %v", f, err)
	}

	dir = createLog(t, Bolt, 1, few)
	f, err := Open(Options{Dir: dir, Kind: Bolt})
	testutil.OK(t, err)
	testutil.OK(t, errors.Join(f.SetUint64([]byte("Novelty"), 3), f.Close()))
	refused("an unknown value", dir, nil, `"Novelty"`)
}

// TestConvertAborted checks that a canceled conversion leaves the log unchanged, and that a failed conversion leaves no
// copy behind.
func TestConvertAborted(t *testing.T) {
	dir := createLog(t, Bolt, 5, few)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Convert(ctx, dir, WAL, covers(0)); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	checkConvertedLog(t, dir, Bolt, 5, few)
	testutil.OK(t, os.Truncate(filepath.Join(dir, "raft.db"), 10000))
	if _, err := Convert(t.Context(), dir, WAL, covers(0)); !errors.Is(err, boltfile.ErrDamaged) {
		t.Fatal(err)
	}
	if there, err := fsutil.Exists(filepath.Join(dir, "wal"+newSuffix)); there || err != nil {
		t.Errorf("the temporary copy was not removed (%v)", err)
	}
}

// TestConvertWithGap checks the conversion of a bbolt log with a gap, as left by a received snapshot. Only the entries
// after the gap are copied, and only if the snapshot covers the gap.
func TestConvertWithGap(t *testing.T) {
	for _, newest := range []uint64{98, 99, 120} {
		dir := createLog(t, Bolt, 100, few)
		f, err := Open(Options{Dir: dir, Kind: Bolt})
		testutil.OK(t, err)
		storeEntries(t, f, 10, 20)
		f.Close()
		c, err := Convert(t.Context(), dir, WAL, covers(newest))
		if newest < 99 {
			if !errors.Is(err, boltfile.ErrDamaged) {
				t.Errorf("snapshot %d: %v", newest, err)
			}
			continue
		}
		if err != nil || c.First != 100 || c.Last != 99+few || c.Entries != few {
			t.Fatalf("snapshot %d: %+v, %v", newest, c, err)
		}
		checkConvertedLog(t, dir, WAL, 100, few)
	}
}

// TestConvertKeepsOwner checks that the converted log has the original's file owner even when root runs the conversion.
func TestConvertKeepsOwner(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	dir := createLog(t, Bolt, 5, few)
	testutil.OK(t, os.Chown(filepath.Join(dir, "raft.db"), 65534, 65533))
	if _, err := Convert(t.Context(), dir, WAL, covers(0)); err != nil {
		t.Fatal(err)
	}
	if _, err := Convert(t.Context(), dir, Bolt, covers(0)); err != nil {
		t.Fatal(err)
	}
	c := conversion{Conversion: Conversion{From: Bolt, To: WAL}, dir: dir}
	if uid, gid, err := c.owner(); uid != 65534 || gid != 65533 || err != nil {
		t.Errorf("got owner %d:%d, %v; want 65534:65533", uid, gid, err)
	}
}
