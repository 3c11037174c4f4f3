package docscheck

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// version is the version number that appears in the guides' sample output.
const version = "1.2.3"

// TestGuides runs the commands of each guide in separate Linux namespaces, and checks that their output matches the
// guide.
func TestGuides(t *testing.T) {
	if os.Getenv("DISTCACHE_DOCS") == "" {
		t.Skip("this test takes a minute or two: run \"make docs-check\"")
	}
	testutil.Needs(t, "bash", "curl", "ip", "mount")
	guides, err := filepath.Glob(testutil.SourcePath("docs/*.md"))
	testutil.OK(t, err)
	nested, err := filepath.Glob(testutil.SourcePath("docs/*/*.md"))
	testutil.OK(t, err)
	guides = append(guides, nested...)
	bin := t.TempDir()
	ldflags := "-w -X github.com/distcache/distcache/cmd/internal/config.release=" + version
	build := exec.Command("go", "build", "-ldflags", ldflags, "-o", bin, testutil.SourcePath("cmd/dc_..."),
		testutil.SourcePath("cmd/internal/test/demo"))
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for _, guide := range append(guides, testutil.SourcePath("README.md")) {
		text, err := os.ReadFile(guide)
		testutil.OK(t, err)
		steps := parse(string(text))
		if len(steps) == 0 {
			continue
		}
		name := strings.TrimPrefix(guide, testutil.SourcePath(".")+"/")
		t.Run(name, func(t *testing.T) {
			r := &guideRunner{shell: newShell(t, bin), guide: name, ids: map[string]string{}}
			for _, s := range steps {
				r.runStep(s)
			}
			r.reportUnexpectedExits()
		})
	}
}

// A guideRunner executes the steps of one guide and checks their results.
type guideRunner struct {
	*shell
	guide string
	step  step              // the current step
	ids   map[string]string // maps IDs in the guide to the IDs actually printed
}

var (
	// readOnlyCommand matches commands that have no side effects and can therefore be retried.
	readOnlyCommand = regexp.MustCompile(`^curl |^\S+ (?:-connect \S+ )?(?:members|status|check|list|get|have)\b`)
	// controlCommand matches the pseudo-commands that stop, kill or restart a daemon. The test executes these itself.
	controlCommand = regexp.MustCompile(`^(?:stop|crash|again) `)
)

func (r *guideRunner) runStep(s step) {
	r.t.Helper()
	r.step = s
	if s.needs != nil {
		r.require(s.needs)
		return
	}
	if s.command == "" {
		r.waitForLog()
		return
	}
	r.reportUnexpectedExits()
	fmt.Fprintf(r.t.Output(), "%s:%d: %s\n", r.guide, s.line, s.command)
	command := s.command
	for shown, printed := range r.ids {
		command = strings.ReplaceAll(command, shown, printed)
	}
	switch {
	case controlCommand.MatchString(command):
		words := strings.Fields(command)
		for _, word := range words[1:] {
			r.signal(words[0], word)
		}
	case isDaemon.MatchString(command):
		r.start(command)
		if len(s.output) > 0 || s.status != 0 {
			r.waitForLog()
		}
	default:
		r.compare(command)
	}
}

// require skips the rest of the guide unless all programs are installed. In CI, it fails the test instead.
func (r *guideRunner) require(programs []string) {
	r.t.Helper()
	for _, program := range programs {
		if program != "root" {
			testutil.Needs(r.t, program)
		} else if os.Geteuid() != 0 {
			testutil.Missing(r.t, "the rest of %s runs programs as other users, which needs root", r.guide)
		}
	}
}

// compare runs a foreground command and checks its exit status and output against the current step.
func (r *guideRunner) compare(command string) {
	r.t.Helper()
	var printed string
	var status int
	agrees := func() bool {
		printed, status = r.run(command)
		if status != r.step.status || !r.step.shown {
			return status == r.step.status
		}
		ids, ok := matchOutput(r.step.output, printed)
		maps.Copy(r.ids, ids)
		return ok
	}
	tool, _, _ := strings.Cut(command, " ")
	switch {
	case agrees() || readOnlyCommand.MatchString(command) && pollUntil(agrees):
	case status == 127 && !strings.Contains(tool, "dc_") && !testutil.InCI():
		fmt.Fprintf(r.t.Output(), "%s:%d: not compared: %s is not installed\n", r.guide, r.step.line, tool)
	case !r.step.shown:
		r.errorf("got exit status %d, want %d; output:\n%s", status, r.step.status, printed)
	default:
		r.errorf("got exit status %d and output\n%s\nwant exit status %d and output\n%s",
			status, printed, r.step.status, strings.Join(r.step.output, "\n"))
	}
}

// waitForLog waits until a daemon has logged the lines of the current step. If the step has a nonzero exit status, the
// daemon must also exit with that status. waitForLog ignores daemons whose exit was expected or already reported.
func (r *guideRunner) waitForLog() {
	r.t.Helper()
	found := pollUntil(func() bool {
		for _, d := range r.daemons {
			log, has := r.read(d.log), !d.exitHandled
			for _, line := range r.step.output {
				has = has && logContains(line, log)
			}
			if has && r.step.status != 0 {
				has = r.hasExited(d) && d.status == r.step.status
				d.exitHandled = has
			}
			if has {
				return true
			}
		}
		return false
	})
	if !found {
		r.errorf("no daemon logged all these lines (and exited with status %d, if nonzero):\n%s", r.step.status,
			strings.Join(r.step.output, "\n"))
	}
}

// reportUnexpectedExits fails the test for each daemon that exited with an error that the guide does not mention.
func (r *guideRunner) reportUnexpectedExits() {
	r.t.Helper()
	for _, d := range r.daemons {
		if !d.exitHandled && r.hasExited(d) {
			d.exitHandled = true
			if d.status != 0 {
				r.errorf("before this step, a daemon exited unexpectedly with status %d: %s\n%s",
					d.status, d.command, r.read(d.log))
			}
		}
	}
}

func (r *guideRunner) errorf(format string, args ...any) {
	r.t.Helper()
	r.t.Errorf("%s:%d: %s\n%s", r.guide, r.step.line, r.step.command, fmt.Sprintf(format, args...))
}
