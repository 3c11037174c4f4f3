// Package man tests that the manual pages are well formed and match the programs' flags.
package man

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A flag is a command-line flag as documented by a program's -h output or by its manual page.
type flag struct {
	arg   string // the argument placeholder, or empty for a boolean flag
	text  string
	deflt string // the default value; set only when parsed from -h
}

// described lists the flags whose default depends on the machine. The manual page describes these defaults in words, so
// they are not compared with -h.
var described = map[string]bool{"dc_server -node": true, "dc_server -data": true, "dc_admin -connect": true,
	"dc_admin -data": true}

func TestPagesHaveTheProgramsFlags(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var programs []string
		for _, source := range files(t, testutil.SourcePath("cmd/dc_*")) {
			programs = append(programs, filepath.Base(source))
		}
		bin, err := testutil.Programs(t.TempDir(), programs...)
		testutil.OK(t, err)
		for _, name := range programs {
			usage := help(t, filepath.Join(bin, name), "-h")
			_, commands, _ := strings.Cut(usage, "\nCommands:\n")
			for _, command := range commandRow.FindAllStringSubmatch(commands, -1) {
				// Skip the command's description, whose examples could look like rows of flags.
				_, flags, _ := strings.Cut(help(t, filepath.Join(bin, name), "help", command[1]), "\nFlags")
				usage += flags
			}
			page, err := os.ReadFile(name + ".1")
			if err != nil {
				t.Errorf("%s has no page: %v", name, err)
				continue
			}
			compare(t, name, parseUsage(usage), parsePage(string(page)))
		}
	})
}

// help runs program with args and an empty environment, and returns its output.
func help(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = []string{}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v", cmd, err)
	}
	return string(out)
}

// TestUncommentedTemplate checks that each daemon takes its template, with every default uncommented, like no settings.
func TestUncommentedTemplate(t *testing.T) {
	testutil.Large(t)
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client", "dc_snoop")
	testutil.OK(t, err)
	for _, command := range []string{"dc_server", "dc_server -memory", "dc_client -server IP:127.0.0.1:1",
		"dc_snoop -server IP:127.0.0.1:1"} {
		dir := t.TempDir()
		run := func(args ...string) []byte {
			words := append(strings.Fields(command), args...)
			cmd := exec.Command(filepath.Join(bin, words[0]), words[1:]...)
			cmd.Env, cmd.Dir = []string{}, dir
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v\n%s", words, err, out)
			}
			return out
		}
		check := func(settings []byte) string {
			testutil.OK(t, os.WriteFile(filepath.Join(dir, "conf"), settings, 0o600))
			return string(run("-check", "-config", "conf", "-listen", "UNIX:socket"))
		}
		// Placeholders begin with a capital or a bracket.
		defaults := regexp.MustCompile(`(?m)^#([a-z-]+($| [^A-Z\[]))`).ReplaceAll(run("-settings"), []byte("$1"))
		if got, want := check(defaults), check(nil); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func compare(t *testing.T, program string, usage, page map[string]flag) {
	for name, f := range usage {
		p, ok := page[name]
		switch full := program + " -" + name; {
		case !ok:
			t.Errorf("%s is not in the page", full)
		case p.arg != f.arg:
			t.Errorf("%s takes %q, in the page %q", full, f.arg, p.arg)
		case f.deflt != "" && !described[full] && !hasWord(p.text, f.deflt):
			t.Errorf("%s: its default, %s, is not in the page", full, f.deflt)
		}
	}
	for name := range page {
		if _, ok := usage[name]; !ok {
			t.Errorf("%s.1 has -%s, which %s does not", program, name, program)
		}
	}
}

func hasWord(text, word string) bool {
	return regexp.MustCompile(`(^|[^0-9A-Za-z])` + regexp.QuoteMeta(word) + `($|[^0-9A-Za-z])`).MatchString(text)
}

var (
	commandRow = regexp.MustCompile(`(?m)^  ([a-z][a-z-]+) `)
	usageRow   = regexp.MustCompile(`^  -(\S+)(?: (\S+))?(?:   +(.*))?$`)
	usageAlias = regexp.MustCompile(`^  -h, -help, -\?`)
	deflt      = regexp.MustCompile(`\(default ([^)]*)\)$`)
)

// parseUsage extracts the flags from a program's -h output, in which a description may continue over several lines.
func parseUsage(usage string) map[string]flag {
	flags := map[string]flag{}
	name := ""
	for line := range strings.SplitSeq(usage, "\n") {
		if usageAlias.MatchString(line) {
			name = ""
			for _, alias := range []string{"h", "help", "?"} {
				flags[alias] = flag{}
			}
			continue
		}
		if m := usageRow.FindStringSubmatch(line); m != nil {
			name = m[1]
			flags[name] = flag{arg: strings.ReplaceAll(m[2], "…", "..."), text: m[3]}
			continue
		}
		if f, ok := flags[name]; ok && strings.HasPrefix(line, "     ") {
			f.text = strings.TrimSpace(f.text + " " + strings.TrimSpace(line))
			flags[name] = f
		} else {
			name = ""
		}
	}
	for name, f := range flags {
		if m := deflt.FindStringSubmatch(f.text); m != nil {
			f.deflt = m[1]
			flags[name] = f
		}
	}
	return flags
}

// parsePage extracts the flags from the ".It Fl" items in the OPTIONS section of a manual page.
func parsePage(page string) map[string]flag {
	flags := map[string]flag{}
	_, options, _ := strings.Cut(page, "\n.Sh OPTIONS\n")
	options, _, _ = strings.Cut(options, "\n.Sh ")
	var names []string
	for line := range strings.SplitSeq(options, "\n") {
		item, ok := strings.CutPrefix(line, ".It Fl ")
		if !ok {
			for _, name := range names {
				f := flags[name]
				f.text += " " + line
				flags[name] = f
			}
			continue
		}
		words, arg, _ := strings.Cut(item, " Ar ")
		names = strings.Split(strings.ReplaceAll(words, `\&`, ""), " , ")
		for _, name := range names {
			flags[name] = flag{arg: arg}
		}
	}
	return flags
}

var sections = []string{"NAME", "SYNOPSIS", "DESCRIPTION", "OPTIONS", "ENVIRONMENT", "FILES", "EXIT STATUS", "SIGNALS",
	"EXAMPLES", "DIAGNOSTICS", "SEE ALSO"}

func TestSections(t *testing.T) {
	for _, path := range files(t, "*.1") {
		page, err := os.ReadFile(path)
		testutil.OK(t, err)
		var got []string
		for _, m := range regexp.MustCompile(`(?m)^\.Sh (.*)$`).FindAllStringSubmatch(string(page), -1) {
			got = append(got, m[1])
		}
		got = slices.DeleteFunc(got, func(s string) bool { return !slices.Contains(sections, s) })
		if !slices.Equal(got, sections) {
			t.Errorf("%s has the sections %q, want %q", path, got, sections)
		}
	}
}

// TestReferences checks that the manual pages cross-reference only this project's pages, since others may not be
// installed.
func TestReferences(t *testing.T) {
	for _, path := range files(t, "*.[18]") {
		page, err := os.ReadFile(path)
		testutil.OK(t, err)
		for _, m := range regexp.MustCompile(`(?m)^\.Xr (\S+) (\S+)`).FindAllStringSubmatch(string(page), -1) {
			if _, err := os.Stat(m[1] + "." + m[2]); err != nil {
				t.Errorf("%s refers to %s(%s): %v", path, m[1], m[2], err)
			}
		}
	}
}

func TestMandocFindsNothingWrong(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "mandoc")
	// Build a MANPATH tree so that mandoc can resolve cross-references.
	path := t.TempDir()
	list := files(t, "*.[18]")
	for _, page := range list {
		dir := filepath.Join(path, "man"+filepath.Ext(page)[1:])
		text, err := os.ReadFile(page)
		if err == nil {
			err = os.MkdirAll(dir, 0o755)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, page), text, 0o644)
		}
		testutil.OK(t, err)
	}
	cmd := exec.Command("mandoc", append([]string{"-Tlint"}, list...)...)
	cmd.Env = append(os.Environ(), "MANPATH="+path)
	out, err := cmd.CombinedOutput()
	if len(bytes.TrimSpace(out)) > 0 || err != nil {
		t.Errorf("mandoc -Tlint: %v\n%s", err, out)
	}
}

func files(t *testing.T, pattern string) []string {
	t.Helper()
	list, err := filepath.Glob(pattern)
	if err != nil || len(list) == 0 {
		t.Fatalf("no files %s: %v", pattern, err)
	}
	return list
}
