package fsutil

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestReplaceReusingBlocksOnFullDisk(t *testing.T) {
	disk := testutil.SmallDisk(t, 1<<20)
	path := filepath.Join(disk, "file")
	testutil.OK(t, ReplaceReusingBlocks(path, []byte("the first")))
	testutil.FillDisk(t, disk, 0)
	if os.WriteFile(filepath.Join(disk, "other"), []byte("x"), 0o600) == nil {
		t.Fatal("the disk is not full")
	}
	for _, text := range []string{"one", "", "another that is longer"} {
		testutil.OK(t, ReplaceReusingBlocks(path, []byte(text)))
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("the file has %q, %v, want %q", got, err, text)
		}
	}
}
