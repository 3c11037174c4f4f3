package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// build compiles the Go helper programs that the tests run. A helper that fails to build, for example because its
// modules cannot be downloaded, counts as a missing program.
func build() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for dir, args := range map[string][]string{
		testutil.SourcePath("cmd/internal/test/peers/clients"): {"build", "-o", goClients(), "."},
		"testdata/rueidis":    {"build", "-o", rueidisProgram(), "."},
		"testdata/batches/go": {"build", "-o", goBatches(), "."},
		"testdata/server":     {"build", "-o", goServer(), "."},
	} {
		all.Go(func() {
			cmd := exec.CommandContext(ctx, "go", args...)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				fmt.Printf("%s: go %v: %v\n%s\n", dir, args, err, out[max(0, len(out)-500):])
			}
		})
	}
	all.Wait()
}

// needs skips the test unless it runs under "make interop". It then calls testutil.Needs.
func needs(t *testing.T, files ...string) {
	t.Helper()
	if !enabled {
		t.Skip("run \"make interop\" to enable this test")
	}
	testutil.Needs(t, files...)
}

func isInstalled(file string) bool {
	_, err := exec.LookPath(file)
	return err == nil || exists(file)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
