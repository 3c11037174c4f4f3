package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestStoredOmitsDataWhoseFsyncHasFailed(t *testing.T) {
	f, err := Create(filepath.Join(t.TempDir(), "file"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(f.Name())
	for _, size := range []int{maxUnsyncedBytes, 10} {
		if _, err := f.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	if got := f.Stored(); got != maxUnsyncedBytes+10 {
		t.Errorf("%d bytes are stored before the fsync", got)
	}
	f.File.Close() // This makes the fsync fail.
	if err := f.Commit(); err == nil || f.Stored() != maxUnsyncedBytes {
		t.Errorf("Commit returns %v, and leaves %d bytes stored", err, f.Stored())
	}
}

func TestCommitNewReplacesNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	var files []*File
	for _, text := range []string{"first", "second"} {
		f, err := Create(path, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	for i, want := range []error{nil, fs.ErrExist} {
		if err := errors.Join(files[i].CommitNew(), files[i].Close()); !errors.Is(err, want) {
			t.Errorf("file %d: got %v, want %v", i, err, want)
		}
	}
	text, _ := os.ReadFile(path)
	if entries, _ := os.ReadDir(filepath.Dir(path)); string(text) != "first" || len(entries) != 1 {
		t.Errorf("the file contains %q, and its directory has %d entries", text, len(entries))
	}
}
