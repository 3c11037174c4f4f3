//go:build linux && amd64

package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestFailedLookupGivesNoNewIdentityToOldData(t *testing.T) {
	dir := t.TempDir()
	testutil.OK(t, os.WriteFile(filepath.Join(dir, StateFile), nil, 0o600))
	syscallfault.FailEachLookup(t, dir, func() {
		if _, err := load(dir, "n1"); err == nil {
			t.Errorf("a directory that has lost its %s got a new one", IdentityFile)
		}
	})
}
