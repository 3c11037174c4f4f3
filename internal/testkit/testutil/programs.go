package testutil

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Programs gives a directory with programs of cmd: DISTCACHE_BIN, where "make test" has built them all, or else dir,
// where these are built now. The race detector does not watch them: that would take a multiple of the processor's time
// and of the memory, which some tests measure.
func Programs(dir string, names ...string) (string, error) {
	if bin := os.Getenv("DISTCACHE_BIN"); bin != "" {
		return bin, nil
	}
	// The sources are looked at so that go test does not take an old result for new programs.
	err := filepath.WalkDir(moduleRoot(), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		if err == nil && strings.HasSuffix(path, ".go") {
			_, err = os.Stat(path)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	args := []string{"build", "-ldflags=-w", "-o", dir + "/"}
	for _, name := range names {
		args = append(args, "github.com/distcache/distcache/cmd/"+name)
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the programs: %w\n%s", err, out)
	}
	return dir, nil
}

// Around runs a package's tests between the start and the end of what they share. Both are given a directory for it.
func Around(m *testing.M, start func(dir string) error, stop func()) {
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "dc-shared-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		defer stop()
		if err := start(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}())
}
