package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMakefileInAnyDirectory runs make without git, in a directory whose name has a space and a quote. echo stands in
// for Go.
func TestMakefileInAnyDirectory(t *testing.T) {
	testutil.Large(t)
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

// TestInstallBuildsOnlyWithGo checks "make install" with and without Go, which sudo usually drops from the PATH.
func TestInstallBuildsOnlyWithGo(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "make")
	for _, test := range []struct {
		name      string
		goCommand string
		built     bool
		want      string
	}{
		{name: "with Go", goCommand: "echo", built: true, want: "-o bin/ ./cmd/dc_..."},
		{name: "without Go", goCommand: "missing-go", built: true, want: "without being rebuilt"},
		{name: "without Go or programs", goCommand: "missing-go", want: `Run "make build" first`},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			for _, name := range []string{"Makefile", "docs"} {
				testutil.OK(t, os.Symlink(testutil.SourcePath(name), filepath.Join(dir, name)))
			}
			if test.built {
				testutil.OK(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
				testutil.OK(t, os.WriteFile(filepath.Join(dir, "bin/dc_server"), nil, 0o755))
			}
			cmd := exec.Command("make", "install", "TOOLS=dc_server", "PREFIX=local", "GO="+test.goCommand)
			cmd.Dir = dir
			cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
			out, err := cmd.CombinedOutput()
			if succeeded := err == nil; succeeded != test.built {
				t.Errorf("make succeeded: %t, want %t", succeeded, test.built)
			}
			if !strings.Contains(string(out), test.want) {
				t.Errorf("the output lacks %q:\n%s", test.want, out)
			}
			_, err = os.Stat(filepath.Join(dir, "local/bin/dc_server"))
			if installed := err == nil; installed != test.built {
				t.Errorf("dc_server is installed: %t, want %t", installed, test.built)
			}
		})
	}
}

// TestMakeShortensTMPDIR checks that the tests get a temporary directory that leaves room for the paths of sockets.
func TestMakeShortensTMPDIR(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "make")
	tmpdir := func(env string, args ...string) string {
		t.Helper()
		cmd := exec.Command("make", append(args, "-s", "test", "GO=true", "TESTRUN=echo $$TMPDIR; true")...)
		cmd.Dir = testutil.SourcePath(".")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), env}
		out, err := cmd.Output()
		testutil.OK(t, err)
		return strings.TrimSpace(string(out))
	}
	if got := tmpdir("TMPDIR=/var/tmp"); got != "/var/tmp" {
		t.Errorf("a short TMPDIR was replaced with %q", got)
	}
	if tmpdir("TMPDIR=") == "" {
		testutil.Missing(t, "neither /dev/shm nor /tmp is usable")
	}
	long := "TMPDIR=" + t.TempDir()
	for source, got := range map[string]string{"environment": tmpdir(long), "arguments": tmpdir("TMPDIR=", long)} {
		if got == "" || len(got) > len("/private/tmp") {
			t.Errorf("with a long TMPDIR in the %s, the tests get %q", source, got)
		}
	}
}
