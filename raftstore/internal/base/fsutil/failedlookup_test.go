//go:build linux && amd64

package fsutil

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestFailedLookupDoesNotChangeTheOwner(t *testing.T) {
	const owner = 1234
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	testutil.OK(t, os.WriteFile(path, nil, 0o600))
	if os.Chown(path, owner, owner) != nil {
		testutil.Missing(t, "this test needs root")
	}
	syscallfault.FailEachLookup(t, dir, func() { _ = Replace(path, []byte("new")) })
	var st syscall.Stat_t
	testutil.OK(t, syscall.Stat(path, &st))
	if st.Uid != owner {
		t.Errorf("the file belongs to user %d, want %d", st.Uid, owner)
	}
}
