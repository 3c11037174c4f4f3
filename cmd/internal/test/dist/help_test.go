package dist

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestHelpWidth checks that the help text of every program fits in an 80-column terminal.
func TestHelpWidth(t *testing.T) {
	testutil.Large(t)
	tools := []string{"dc_admin", "dc_client", "dc_server", "dc_snoop", "dc_test"}
	bin, err := testutil.Programs(t.TempDir(), tools...)
	testutil.OK(t, err)
	help := func(tool string, args ...string) []string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, tool), args...).Output()
		testutil.OK(t, err)
		lines := strings.Split(string(out), "\n")
		for _, line := range lines {
			if utf8.RuneCountInString(line) > 80 {
				t.Errorf("%s %s: line exceeds 80 columns: %s", tool, strings.Join(args, " "), line)
			}
		}
		return lines
	}
	for _, tool := range tools {
		help(tool, "-h")
	}
	commands := 0
	for _, line := range help("dc_admin", "-h") {
		if command := regexp.MustCompile(`^  ([a-z][a-z-]+) `).FindStringSubmatch(line); command != nil {
			help("dc_admin", "help", command[1])
			commands++
		}
	}
	if commands < 20 {
		t.Errorf("found %d dc_admin commands, want at least 20", commands)
	}
}
