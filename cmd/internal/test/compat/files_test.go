package compat

import (
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testutil"
)

// sourceOf extracts a commit of this repository into a temporary directory. It calls testutil.Missing if the clone
// does not have the commit.
func sourceOf(t *testing.T, commit string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	err := releases.Extract(t.Context(), testutil.SourcePath("."), commit, dir)
	if errors.Is(err, releases.ErrNoCommit) {
		testutil.Missing(t, "%v", err)
	}
	testutil.OK(t, err)
	return dir
}

// build compiles the commands in the source tree with the given version string, and returns the directory of the
// binaries.
func build(t *testing.T, source, version string, flags ...string) (bin string) {
	t.Helper()
	bin = t.TempDir()
	testutil.OK(t, releases.Build(t.Context(), source, bin, version, flags...))
	return bin
}
