package testutil

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Programs returns a directory that contains the named programs from cmd. If DISTCACHE_BIN is set, as by "make test",
// it returns that directory. Otherwise it builds the programs in dir. They are built without the race detector, which
// would multiply the CPU time and memory use that some tests measure.
func Programs(dir string, names ...string) (string, error) {
	if bin := os.Getenv("DISTCACHE_BIN"); bin != "" {
		return bin, nil
	}
	// Stat every source file, so that go test records them as inputs and reruns the test after any of them changes.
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

// Around implements TestMain for a package whose large tests share a fixture. It calls start with a temporary
// directory, runs the tests, calls stop, and exits the process. Under -short, it only runs the tests.
func Around(m *testing.M, start func(dir string) error, stop func()) {
	flag.Parse()
	if testing.Short() {
		os.Exit(m.Run())
	}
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
