package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// TestMakefileInAnyDirectory runs make without git, in a directory whose name has a space and a quote. echo stands in
// for Go.
func TestMakefileInAnyDirectory(t *testing.T) {
	testutil.Needs(t, "make")
	dir := filepath.Join(t.TempDir(), "Team's Projects")
	testutil.OK(t, os.MkdirAll(filepath.Join(dir, "bin"), 0o755))
	for _, name := range []string{"Makefile", "docs", ".ci"} {
		testutil.OK(t, os.Symlink(testutil.SourcePath(name), filepath.Join(dir, name)))
	}
	run := func(args ...string) string {
		t.Helper()
		cmd := exec.Command("make", append(args, "GO=echo")...)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("make %q: %v\n%s", args, err, out)
		}
		return string(out)
	}
	if out := run("test-programs"); !strings.Contains(out, " -o bin/test/ ") {
		t.Errorf("the test programs are not built into bin/test: %s", out)
	}
	if out := run("-n", "test", "test-skipped", "race", "stress", "fuzz"); strings.Contains(out, "Projects") {
		t.Errorf("a recipe has the name of the directory:\n%s", out)
	}

	testutil.OK(t, os.WriteFile(filepath.Join(dir, "bin/dc_server"), nil, 0o755))
	prefix := filepath.Join(dir, "local")
	installed := filepath.Join(prefix, "bin/dc_server")
	run("install", "TOOLS=dc_server", "PREFIX="+prefix)
	_, err := os.Stat(installed)
	testutil.OK(t, err)
	unit, err := os.ReadFile(filepath.Join(prefix, "lib/systemd/system/dc_server.service"))
	testutil.OK(t, err)
	if want := `ExecStart="` + installed + `"`; !strings.Contains(string(unit), want) {
		t.Errorf("the unit does not have %s", want)
	}
	run("uninstall", "PREFIX="+prefix)
	if _, err := os.Stat(installed); !os.IsNotExist(err) {
		t.Errorf("after make uninstall: %v", err)
	}
}
