package daemon

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestRemoverHasTwoCapabilities checks that every thread of the helper process that deletes files as root has only
// CAP_DAC_OVERRIDE and CAP_FOWNER.
func TestRemoverHasTwoCapabilities(t *testing.T) {
	testutil.Large(t)
	needRoot(t)
	dir := testutil.ShortDir(t)
	testutil.OK(t, os.Chmod(dir, 0o755))
	cmd := startTestd(t, dir, "-user", "nobody", "-pidfile", "run.pid", "-sockperms", "666")
	const want = "000000000000000a" // CAP_DAC_OVERRIDE and CAP_FOWNER
	var remover string
	testutil.Eventually(t, "the remover runs", func() bool {
		stats, _ := filepath.Glob("/proc/[0-9]*/status")
		for _, path := range stats {
			b, _ := os.ReadFile(path)
			if strings.HasPrefix(string(b), "Name:\tdc-remover\n") &&
				strings.Contains(string(b), fmt.Sprintf("\nPPid:\t%d\n", cmd.Process.Pid)) {
				remover = filepath.Dir(path)
			}
		}
		return remover != ""
	})
	threads, err := filepath.Glob(remover + "/task/*/status")
	if err != nil || len(threads) == 0 {
		t.Fatal(threads, err)
	}
	for _, path := range threads {
		b, err := os.ReadFile(path)
		if err != nil {
			continue // the thread has exited
		}
		for line := range strings.Lines(string(b)) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ":\t")
			if (name == "CapEff" || name == "CapPrm" || name == "CapBnd") && value != want {
				t.Errorf("%s is %s, want %s", name, value, want)
			}
		}
	}
}
