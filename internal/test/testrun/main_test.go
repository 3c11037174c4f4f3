package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// runFixture runs the given tests of the package in testdata. It returns the output and the list of skipped tests.
func runFixture(t *testing.T, tests string, flags ...string) (out, skipped string, err error) {
	t.Helper()
	var printed testutil.Buffer
	file := filepath.Join(t.TempDir(), "skipped")
	err = run(append([]string{"-hint", "More.", "-skipped", file, "./testdata", "--", "-vet=off", "-run", tests},
		flags...), &printed, &printed)
	list, readErr := os.ReadFile(file)
	testutil.OK(t, readErr)
	return printed.String(), string(list), err
}

func TestPassingRun(t *testing.T) {
	out, skipped, err := runFixture(t, "Passes|Skips")
	if err != nil || !strings.Contains(out, "[  1/1] ok") || strings.Contains(out, "noise") ||
		!strings.Contains(out, "\nPASS: 2 tests in 1 packages passed in ") ||
		!strings.HasSuffix(out, " (1 skipped). More.\n") {
		t.Errorf("got %v and the output\n%s", err, out)
	}
	const fixture = module + "internal/test/testrun/testdata"
	if want := fixture + " TestSkips\n" + fixture + " TestSkipsSubtest\n"; skipped != want {
		t.Errorf("got the skipped tests\n%swant\n%s", skipped, want)
	}
}

func TestFailingRuns(t *testing.T) {
	testutil.Large(t)
	for _, c := range []struct{ tests, flag, want string }{
		{"Passes|Fails|Exits", "-count=1", "wrong result\n--- FAIL: TestFails"},
		{"Prints|Fails", "-count=1", "WARNING\n    its details"},
		{"Exits", "-count=1", "last words"},
		{"Passes", "-tags=broken", "undefined: missing"},
		{"Passes", "-count=many", "invalid value"},
	} {
		out, _, err := runFixture(t, c.tests, c.flag)
		if !errors.Is(err, errFailed) || !strings.Contains(out, c.want) || strings.Contains(out, "noise") ||
			!strings.Contains(out, "\nFAIL: 0 of 1 packages passed") {
			t.Errorf("%s %s: got %v and the output\n%s", c.tests, c.flag, err, out)
		}
	}
}
