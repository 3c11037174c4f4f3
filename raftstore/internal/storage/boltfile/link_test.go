package boltfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestLocate(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	testutil.OK(t, err)
	t.Chdir(root)
	testutil.OK(t, os.MkdirAll("disk/data", 0o700))
	testutil.OK(t, os.WriteFile("disk/file", nil, 0o600))
	for link, target := range map[string]string{
		"data":         "disk/data",
		"absolute":     filepath.Join(root, "disk/file"),
		"disk/data/up": "../file",
		"chain":        "data/up",
		"dangling":     "disk/new",
		"not-a-mount":  "missing/file",
		"loop":         "loop",
	} {
		testutil.OK(t, os.Symlink(target, link))
	}
	for path, want := range map[string]string{
		"disk/file":    "disk/file",
		"data/missing": "data/missing",
		"absolute":     filepath.Join(root, "disk/file"),
		"data/up":      "disk/file",
		"chain":        "disk/file",
		"dangling":     "disk/new",
		"not-a-mount":  "",
		"loop":         "",
	} {
		if got, err := Locate(path); got != want || (err != nil) != (want == "") {
			t.Errorf("Locate(%q) = %q, %v; want %q", path, got, err, want)
		}
	}
}
