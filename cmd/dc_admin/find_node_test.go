package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestFindNode(t *testing.T) {
	dir := t.TempDir()
	own, packaged := filepath.Join(dir, "own"), filepath.Join(dir, "packaged")
	want := func(in string) {
		t.Helper()
		at, err := findNode(own, packaged)
		if at.Path() != filepath.Join(in, "admin.sock") {
			t.Errorf("got %v, %v; want the socket in %s", at, err, in)
		}
	}
	want(own)
	for _, in := range []string{packaged, own} {
		testutil.OK(t, os.Mkdir(in, 0o700))
		testutil.OK(t, os.WriteFile(filepath.Join(in, "admin.sock"), nil, 0o600))
		want(in)
	}
}
