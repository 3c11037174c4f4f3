package atomicfile

import (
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
