// Testrun runs "go test" for the Makefile. It prints one line per package as soon as that package has finished, the
// output of the tests that failed, and a summary in the last line. "go test" itself reports packages in a fixed order,
// and so stays silent while a slow package runs.
//
// Usage:
//
//	testrun [flags] PACKAGE... -- [flags of go test]
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

func main() {
	if err := run(os.Args[1:], os.Stdout, os.Stderr); errors.Is(err, errFailed) {
		os.Exit(1)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(2)
	}
}

// errFailed means that "go test" failed, and that the summary has said so.
var errFailed = errors.New("tests failed")

func run(args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("testrun", flag.ExitOnError)
	goTool := flags.String("go", "go", "the go `command`")
	name := flags.String("name", "tests", "what the summary calls the tests")
	hint := flags.String("hint", "", "a sentence to append to the summary if all tests pass")
	since := flags.Int64("since", time.Now().Unix(), "the Unix `time` from which the summary measures the duration")
	skipped := flags.String("skipped", "", "write the package and name of each skipped test to this `file`")
	_ = flags.Parse(args) // Parse exits on an error.
	separator := slices.Index(flags.Args(), "--")
	if separator < 1 {
		return errors.New("usage: testrun [flags] PACKAGE... -- [flags of go test]")
	}
	list := exec.Command(*goTool, append([]string{"list", "-e", "-f",
		"{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}"}, flags.Args()[:separator]...)...)
	list.Stderr = stderr
	listed, err := list.Output()
	if err != nil {
		return fmt.Errorf("cannot list the packages: %w", err)
	}
	packages := strings.Fields(string(listed))
	if len(packages) == 0 {
		return errors.New("no package has tests")
	}

	fmt.Fprintf(stdout, "Building and running the %s of %d packages.\n", *name, len(packages))
	r := newReport(stdout, len(packages))
	test := exec.Command(*goTool, slices.Concat([]string{"test", "-json"}, flags.Args()[separator+1:], packages)...)
	test.Stderr = stderr
	events, err := test.StdoutPipe()
	if err != nil {
		return err
	}
	if err := test.Start(); err != nil {
		return err
	}
	failure := errors.Join(r.read(events), test.Wait())
	if *skipped != "" {
		if err := os.WriteFile(*skipped, []byte(r.skippedList()), 0o644); err != nil {
			return err
		}
	}
	took := time.Since(time.Unix(*since, 0)).Truncate(time.Second)
	if failure != nil {
		fmt.Fprintf(stdout, "FAIL: %d of %d packages passed their %s in %v. Failed: %s\n",
			r.finished-len(r.failed), len(packages), *name, took, cmp.Or(strings.Join(r.failed, ", "), failure.Error()))
		return errFailed
	}
	summary := fmt.Sprintf("PASS: %d %s in %d packages passed in %v (%d skipped). %s",
		r.results["pass"], *name, len(packages), took, r.results["skip"], *hint)
	fmt.Fprintln(stdout, strings.TrimSpace(summary))
	return nil
}
