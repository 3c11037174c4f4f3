package testutil

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/realclock"
)

// Large skips the test under -short, which "make test" and "make race" use. Call it in tests that need more than about
// a second of CPU time, or that wait for several seconds. "make check" runs them once, without the race detector.
func Large(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping a large or slow test under -short")
	}
}

// LargeButRaced is like [Large], but lets the test run under the race detector.
func LargeButRaced(t testing.TB) {
	t.Helper()
	if !Raced() {
		Large(t)
	}
}

// Raced reports whether the test was built with the race detector.
func Raced() bool { return realclock.Raced() }

// InCI reports whether the tests run in continuous integration, which sets the environment variable CI.
func InCI() bool {
	value := os.Getenv("CI")
	return value != "" && value != "false" && value != "0"
}

// Missing ends a test that lacks something that CI provides, such as a program. It fails the test in CI, and skips the
// test anywhere else. The arguments say what is missing.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if InCI() {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// Needs calls [Missing] unless all the given programs or absolute paths exist. List them in .ci/packages.
func Needs(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err == nil {
			continue
		}
		if _, err := os.Stat(program); err != nil || !filepath.IsAbs(program) {
			Missing(t, "%s is not installed; .ci/install installs the programs that the tests need", program)
		}
	}
}
