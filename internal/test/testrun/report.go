package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

const module = "github.com/distcache/distcache/"

// An event is one line of the output of "go test -json"; see "go doc test2json".
type event struct {
	Action  string
	Package string
	Test    string // Test is empty if the event concerns the whole package.
	Output  string
	Elapsed float64
}

func isResult(e event) bool { return e.Action == "pass" || e.Action == "fail" || e.Action == "skip" }

// A report prints the progress of one "go test" command, and counts its results.
type report struct {
	out             io.Writer
	total, finished int                // total and finished are numbers of packages.
	failed          []string           // failed lists the packages that have failed.
	results         map[string]int     // results counts the top-level tests by their last action.
	skipped         map[string]bool    // skipped holds "PACKAGE TEST\n" for each test that was skipped, even in part.
	pending         map[string][]event // pending holds the events of each running package.
}

func newReport(out io.Writer, packages int) *report {
	return &report{out: out, total: packages, results: map[string]int{}, skipped: map[string]bool{},
		pending: map[string][]event{}}
}

// read handles all events in the output of "go test -json". It prints lines that are not events unchanged.
func (r *report) read(events io.Reader) error {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		if e := (event{}); json.Unmarshal(line, &e) == nil {
			r.handle(e)
		} else {
			fmt.Fprintf(r.out, "%s", line)
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (r *report) handle(e event) {
	switch {
	case e.Package == "": // output of the compiler or linker
		fmt.Fprint(r.out, e.Output)
	case isResult(e) && e.Test == "":
		r.finishPackage(e)
	default:
		r.pending[e.Package] = append(r.pending[e.Package], e)
		topLevel, _, isSubtest := strings.Cut(e.Test, "/")
		if isResult(e) && !isSubtest {
			r.results[e.Action]++
		}
		if e.Action == "skip" {
			r.skipped[e.Package+" "+topLevel+"\n"] = true
		}
	}
}

func (r *report) finishPackage(e event) {
	name, result := strings.TrimPrefix(e.Package, module), "ok"
	if e.Action == "fail" {
		r.printFailures(r.pending[e.Package])
		r.failed, result = append(r.failed, name), "FAIL"
	}
	delete(r.pending, e.Package)
	r.finished++
	fmt.Fprintf(r.out, "[%3d/%d] %-4s %5.1fs  %s\n", r.finished, r.total, result, e.Elapsed, name)
}

// printFailures prints a package's output, except the log messages of the tests that passed or were skipped.
func (r *report) printFailures(events []event) {
	results := make(map[string]string)
	for _, e := range events {
		if isResult(e) && results[e.Test] != "fail" { // With -count, a test may both fail and pass.
			results[e.Test] = e.Action
		}
	}
	for _, e := range events {
		if e.Output == "" || strings.HasPrefix(e.Output, "=== ") {
			continue
		}
		// A panic or a data race is attributed to the test that printed last, which may have passed. Unlike log
		// messages, their reports start without indentation.
		if !strings.HasPrefix(e.Output, " ") && !strings.HasPrefix(e.Output, "--- ") {
			results[e.Test] = "fail"
		}
		if result := results[e.Test]; result != "pass" && result != "skip" {
			fmt.Fprint(r.out, e.Output)
		}
	}
}

// skippedList returns one line per top-level test that was skipped or has a skipped subtest.
func (r *report) skippedList() string { return strings.Join(slices.Sorted(maps.Keys(r.skipped)), "") }
