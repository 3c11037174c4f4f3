package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// stressFixture runs the given tests of the package in testdata four times, and returns the output.
func stressFixture(t *testing.T, tests string) (string, error) {
	t.Helper()
	testutil.Large(t) // It links a test binary.
	var out testutil.Buffer
	args := []string{"-runs=4", "-hogs=1", "-dir", t.TempDir(), "-run", tests, "./testdata"}
	err := run(t.Context(), args, &out, &out)
	return out.String(), err
}

func TestPassingRuns(t *testing.T) {
	if out, err := stressFixture(t, "Passes"); err != nil || !strings.Contains(out, "\nPASS: all 4 runs") {
		t.Errorf("got %v and the output\n%s", err, out)
	}
}

func TestReportsRateAndCommand(t *testing.T) {
	out, err := stressFixture(t, "Passes|Sometimes")
	want := regexp.MustCompile(`\nTestFailsSometimes/on_one_CPU in ./testdata failed in 1 of 4 runs \(25%\).
    output: (.*)
    repeat: go test -count=1 -short '-skip=\^Example' -parallel=8 -cpu=1 ` +
		`-shuffle=\d+ '-run=Passes\|Sometimes' ./testdata

FAIL: 1 of 4 runs failed.
$`)
	match := want.FindStringSubmatch(out)
	if !errors.Is(err, errFailed) || match == nil || strings.Count(out, "repeat:") != 1 {
		t.Fatalf("got %v and the output\n%s", err, out)
	}
	if log, err := os.ReadFile(match[1]); !strings.Contains(string(log), "wrong result") {
		t.Errorf("the failed run's output is %q, %v", log, err)
	}
}

func TestOtherFailures(t *testing.T) {
	for tests, want := range map[string]string{
		"Exits":   unnamedFailure + " in ./testdata failed in 4 of 4 runs",
		"NoMatch": "FAIL: no test matches",
	} {
		if out, err := stressFixture(t, tests); !errors.Is(err, errFailed) || !strings.Contains(out, want) {
			t.Errorf("%s: got %v and the output\n%s", tests, err, out)
		}
	}
}

func TestProcessIsPausedAndContinued(t *testing.T) {
	testutil.Large(t)
	// The shell exits when it is continued after setting its trap.
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-c", `trap 'echo continued; exit' CONT; while :; do sleep 0.1; done`)
	if output, err := runWithPauses(shell, time.Second); err != nil || string(output) != "continued\n" {
		t.Errorf("got %q, %v", output, err)
	}
}

func TestMissingRunsDoNotPass(t *testing.T) {
	var out strings.Builder
	r := &report{out: &out}
	r.addPass(r.begin("./a"), true)
	if r.summarize(2) || !strings.HasPrefix(out.String(), "STOPPED: 1 of 2 runs") {
		t.Errorf("one of two runs has finished, and the summary is %q", &out)
	}
}
