package main

import (
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// A report counts the runs and failures of each package, and prints them. It is safe for concurrent use.
type report struct {
	out io.Writer

	mu       sync.Mutex
	packages []*packageResult
	ranTests bool // ranTests is true once any run has found a test to run.
}

// A packageResult holds the outcomes of the runs of one package. report.mu guards it.
type packageResult struct {
	pkg          string
	began        time.Time
	runs, failed int                    // runs counts the finished runs, and failed the runs in which a test failed.
	failures     map[string][]failedRun // failures maps the name of a test to the runs in which it failed.
}

// A failedRun is a run of a package in which a test failed.
type failedRun struct {
	repeat string // repeat is the command that runs the same tests in the same order.
	log    string // log is the path of the file that holds the run's output.
}

func (r *report) begin(pkg string) *packageResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := &packageResult{pkg: pkg, began: time.Now(), failures: map[string][]failedRun{}}
	r.packages = append(r.packages, p)
	return p
}

// addPass records a run that passed. ranTests is false if no test of the package matched the flag -run.
func (r *report) addPass(p *packageResult, ranTests bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.runs++
	r.ranTests = r.ranTests || ranTests
}

// addFailure records and prints a run in which the given tests failed.
func (r *report) addFailure(p *packageResult, tests []string, run failedRun) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p.runs++
	p.failed++
	r.ranTests = true
	for _, test := range tests {
		p.failures[test] = append(p.failures[test], run)
	}
	fmt.Fprintf(r.out, "     %s failed; see %s\n", strings.Join(tests, ", "), run.log)
}

// end prints the line of a package whose runs have ended.
func (r *report) end(p *packageResult) {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := "ok"
	if p.failed > 0 {
		result = "FAIL"
	}
	fmt.Fprintf(r.out, "%-4s %d of %d runs passed in %5.0fs  %s\n", result, p.runs-p.failed, p.runs,
		time.Since(p.began).Seconds(), p.pkg)
}

// summarize prints each test that has failed, and a summary in the last line. It reports whether the planned number of
// runs has passed.
func (r *report) summarize(planned int) (passed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	runs, failed := 0, 0
	for _, p := range r.packages {
		runs, failed = runs+p.runs, failed+p.failed
		for _, test := range slices.Sorted(maps.Keys(p.failures)) {
			in := p.failures[test]
			fmt.Fprintf(r.out, "\n%s in %s failed in %d of %d runs (%.3g%%).\n    output: %s\n    repeat: %s\n",
				test, p.pkg, len(in), p.runs, 100*float64(len(in))/float64(p.runs), in[0].log, in[0].repeat)
		}
	}
	switch {
	case failed > 0:
		fmt.Fprintf(r.out, "\nFAIL: %d of %d runs failed.\n", failed, runs)
	case runs < planned:
		fmt.Fprintf(r.out, "STOPPED: %d of %d runs finished, and none failed.\n", runs, planned)
	case !r.ranTests:
		fmt.Fprintln(r.out, "FAIL: no test matches the pattern.")
	default:
		fmt.Fprintf(r.out, "PASS: all %d runs of %d packages passed.\n", runs, len(r.packages))
		return true
	}
	return false
}

// unnamedFailure stands for the test's name if a run fails without naming a test.
const unnamedFailure = "(crash or timeout)"

var failLine = regexp.MustCompile(`(?m)^ *--- FAIL: (\S+) \(`)

// failedTests returns the names of the tests that the output of a failed run reports as failed. It omits a test if it
// returns one of that test's subtests.
func failedTests(output string) (tests []string) {
	for _, match := range failLine.FindAllStringSubmatch(output, -1) {
		name := match[1]
		tests = slices.DeleteFunc(tests, func(t string) bool { return strings.HasPrefix(name+"/", t+"/") })
		tests = append(tests, name)
	}
	if len(tests) == 0 {
		return []string{unnamedFailure}
	}
	return tests
}
