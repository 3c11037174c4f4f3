package fsutil

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestRemove(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	testutil.OK(t, os.WriteFile(file, nil, 0o600))
	for range 2 { // Call Remove twice, to check that removing a missing file succeeds too.
		if err := Remove(file); err != nil {
			t.Error(err)
		}
		if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the file: %v", err)
		}
	}
	testutil.OK(t, os.Mkdir(filepath.Join(dir, "full"), 0o700))
	if err := Remove(dir); err == nil {
		t.Error("removed a directory that is not empty")
	}
}

func TestSyncDir(t *testing.T) {
	dir := t.TempDir()
	testutil.OK(t, SyncDir(dir))
	if err := SyncDir(filepath.Join(dir, "nothing")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a directory that is not there: %v", err)
	}
}

func TestReplace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	testutil.OK(t, os.WriteFile(path+".new", []byte("what a crash has left, longer than the file"), 0o600))
	for _, text := range []string{"one", "", "another"} {
		if err := Replace(path, []byte(text)); err != nil {
			t.Error(err)
		}
		got, err := os.ReadFile(path)
		if err != nil || string(got) != text {
			t.Errorf("the file has %q, %v, want %q", got, err, text)
		}
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the file: %v, %v", info.Mode(), err)
		}
	}
	if _, err := os.Stat(path + ".new"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a temporary file is left: %v", err)
	}
	testutil.OK(t, os.Mkdir(path+".new", 0o700))
	if err := Replace(path, []byte("no")); err == nil {
		t.Error("Replace succeeded although the temporary file could not be created")
	}
	if got, _ := os.ReadFile(path); string(got) != "another" {
		t.Errorf("after an error the file has %q", got)
	}
}
