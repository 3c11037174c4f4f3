// Stress finds tests that fail by chance. It builds the test binary of each package once, and runs its quick tests
// again and again, in shuffled order, with different values of GOMAXPROCS, beside goroutines that keep the CPUs busy,
// and with pauses at random moments. It ends with each test that has failed, its rate of failure, and the command that
// repeats a failed run. After an interrupt, it reports the runs that have finished. "make stress" runs it.
//
// Usage:
//
//	stress [flags] PACKAGE...
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
	"golang.org/x/sync/errgroup"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if errors.Is(err, errFailed) {
		os.Exit(1)
	} else if err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(2)
	}
}

// errFailed means that a test failed or that runs are missing, and that the summary has said so.
var errFailed = errors.New("tests failed")

// cpus lists the values of "go test -cpu" that the runs of a package use in turn.
var cpus = []int{1, 2, 4, 8}

// A stresser holds the flags and the results of one invocation.
type stresser struct {
	goTool, dir, tests string
	runs, jobs         int
	timeout            time.Duration
	pauseEvery         time.Duration
	stderr             io.Writer
	report             *report
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s := stresser{stderr: stderr, report: &report{out: stdout}}
	flags := flag.NewFlagSet("stress", flag.ExitOnError)
	flags.StringVar(&s.goTool, "go", "go", "the go `command`")
	flags.StringVar(&s.dir, "dir", "bin/stress", "the `directory` for test binaries and the output of failed runs")
	flags.StringVar(&s.tests, "run", "", "run only the tests that match this `pattern`, as in go test")
	flags.IntVar(&s.runs, "runs", 30, "how often to run the tests of each package")
	flags.IntVar(&s.jobs, "jobs", runtime.NumCPU(), "how many test processes run concurrently")
	flags.DurationVar(&s.timeout, "timeout", 20*time.Minute, "the time limit of one run")
	flags.DurationVar(&s.pauseEvery, "pause-every", 10*time.Second,
		"the mean `time` for which a test process runs between two pauses; 0 means no pauses")
	hogs := flags.Int("hogs", runtime.NumCPU(), "how many goroutines keep the CPUs busy")
	_ = flags.Parse(args) // Parse exits on an error.
	if flags.NArg() == 0 || s.runs < 1 || s.jobs < 1 || *hogs < 0 || s.pauseEvery < 0 {
		return errors.New("usage: stress [flags] PACKAGE...; -runs and -jobs must be at least 1, and no flag negative")
	}
	packages, err := s.list(ctx, flags.Args())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "Running the quick tests of %d packages %d times each.\n", len(packages), s.runs)
	for _, pkg := range packages {
		if err = s.stress(ctx, pkg, *hogs); err != nil || ctx.Err() != nil {
			break
		}
	}
	if ctx.Err() != nil {
		err = nil
	}
	if passed := s.report.summarize(len(packages) * s.runs); err == nil && !passed {
		return errFailed
	}
	return err
}

// list returns the packages that match the patterns and have tests, as relative paths such as "./proxy".
func (s *stresser) list(ctx context.Context, patterns []string) (packages []string, err error) {
	list := exec.CommandContext(ctx, s.goTool,
		append([]string{"list", "-f", "{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}"}, patterns...)...)
	list.Stderr = s.stderr
	dirs, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("cannot list the packages: %w", err)
	}
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	for dir := range strings.Lines(string(dirs)) {
		if dir = strings.TrimSpace(dir); dir == "" {
			continue
		}
		if dir, err = filepath.Rel(here, dir); err != nil {
			return nil, err
		}
		packages = append(packages, "./"+filepath.ToSlash(dir))
	}
	if len(packages) == 0 {
		return nil, errors.New("no package has tests")
	}
	return packages, nil
}

// stress builds the tests of pkg, and runs them s.runs times beside the given number of busy goroutines.
func (s *stresser) stress(ctx context.Context, pkg string, hogs int) error {
	name := filepath.Join(s.dir, strings.ReplaceAll(strings.TrimPrefix(pkg, "./"), "/", "-"))
	binary, err := filepath.Abs(name + ".test")
	if err != nil {
		return err
	}
	build := exec.CommandContext(ctx, s.goTool, "test", "-c", "-vet=off", "-ldflags=-w", "-o", binary, pkg)
	build.Stderr = s.stderr
	if err := build.Run(); err != nil {
		return fmt.Errorf("cannot build the tests of %s: %w", pkg, err)
	}
	defer os.Remove(binary)

	group, ctx := errgroup.WithContext(ctx) // Wait cancels ctx, which stops the busy goroutines.
	for range hogs {
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	result := s.report.begin(pkg)
	defer s.report.end(result)
	group.SetLimit(s.jobs)
	for i := 0; i < s.runs && ctx.Err() == nil; i++ {
		group.Go(func() error { return s.runOnce(ctx, result, binary, name, cpus[i%len(cpus)]) })
	}
	return group.Wait()
}

// runOnce runs a test binary once with GOMAXPROCS set to cpu, and adds the outcome to result. If a test fails, runOnce
// writes the output to a file whose path starts with logPrefix.
func (s *stresser) runOnce(ctx context.Context, result *packageResult, binary, logPrefix string, cpu int) error {
	seed := strconv.Itoa(int(rand.Int32()))
	flags := []string{"short", "skip=^Example", "parallel=8", "cpu=" + strconv.Itoa(cpu), "shuffle=" + seed}
	if s.tests != "" {
		flags = append(flags, "run="+s.tests)
	}
	test := exec.CommandContext(ctx, binary, "-test.paniconexit0", "-test.timeout="+s.timeout.String())
	repeat := "go test -count=1"
	for _, f := range flags {
		test.Args = append(test.Args, "-test."+f)
		repeat += " " + shellescape.Quote("-"+f)
	}
	test.Dir, test.WaitDelay = result.pkg, time.Minute
	output, err := runWithPauses(test, s.pauseEvery)
	switch {
	case ctx.Err() != nil:
		return nil
	case err == nil:
		s.report.addPass(result, !strings.Contains(string(output), "testing: warning: no tests to run"))
		return nil
	}
	log := logPrefix + "-" + seed + ".log"
	s.report.addFailure(result, failedTests(string(output)), failedRun{repeat + " " + result.pkg, log})
	return os.WriteFile(log, fmt.Appendln(output, err), 0o600)
}
