package raftlog

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// writeFiles creates empty files with the given names in the directory dir.
func writeFiles(t *testing.T, dir string, names ...string) {
	t.Helper()
	testutil.OK(t, os.MkdirAll(dir, 0o700))
	for _, name := range names {
		testutil.OK(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
}

// checkKept checks that the directories whose names match pattern hold exactly the files want, which must be sorted.
func checkKept(t *testing.T, pattern string, want ...string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(pattern, "*"))
	testutil.OK(t, err)
	var got []string
	for _, path := range paths {
		got = append(got, filepath.Base(path))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s holds %q, want %q", pattern, got, want)
	}
}

func TestRemoveLeavesNothingOfTheLog(t *testing.T) {
	t.Parallel()
	for _, kind := range Kinds {
		dir := createLog(t, kind, 1, few)
		if kind == WAL {
			writeFiles(t, filepath.Join(dir, kind.File()), "spare", "spare.new", "wal-meta.db.tmp")
		}
		testutil.OK(t, Remove(dir, kind))
		checkKept(t, dir)
	}
}

func TestRemoveAllKeepsForeignFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, name := range Names() {
		writeFiles(t, filepath.Join(dir, name), "1-2.wal", "notes.txt", "wal-meta.db")
		writeFiles(t, filepath.Join(dir, name, "spare"), "orders.sql")
	}
	testutil.OK(t, RemoveAll(dir))
	for _, name := range Names() {
		checkKept(t, filepath.Join(dir, name))
		checkKept(t, filepath.Join(dir, name+".kept-*"), "1-2.wal", "notes.txt", "spare")
	}
}

func TestConvertKeepsForeignFiles(t *testing.T) {
	t.Parallel()
	dir := createLog(t, WAL, 1, few)
	writeFiles(t, filepath.Join(dir, "wal"), "notes.txt")
	writeFiles(t, filepath.Join(dir, "wal.new"), "orders.sql")
	for _, to := range []Kind{Bolt, WAL} {
		_, err := Convert(t.Context(), dir, to, covers(0))
		testutil.OK(t, err)
		checkConvertedLog(t, dir, to, 1, few)
	}
	checkKept(t, filepath.Join(dir, "wal.old.kept-*"), "notes.txt")
	checkKept(t, filepath.Join(dir, "wal.new.kept-*"), "orders.sql")
}
