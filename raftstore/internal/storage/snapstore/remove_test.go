package snapstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

func TestRemoveLeavesNothingOfTheStore(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "snapshots")
	s, err := Open(dir, nil)
	testutil.OK(t, err)
	testutil.OK(t, s.Advance(1, 1, nil))
	for _, name := range []string{incomingFile, receivedFile} {
		testutil.OK(t, os.WriteFile(s.path(name), nil, 0o600))
	}
	testutil.OK(t, Remove(dir))
	if there, err := fsutil.Exists(dir); there || err != nil {
		t.Errorf("the directory exists: %v, error %v", there, err)
	}
}
