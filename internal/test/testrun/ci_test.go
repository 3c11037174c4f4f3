package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// fakeMake fails if one of its arguments is $FAILING.
const fakeMake = `#!/bin/sh
for target; do
	[ "$target" != "$FAILING" ] || exit 2
done
`

// TestCIFailsWithAnyStage checks that .ci/run runs each target, and reports its failure even from the background.
func TestCIFailsWithAnyStage(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "bash", "nice")
	dir := filepath.Join(t.TempDir(), ".ci")
	testutil.OK(t, os.Mkdir(dir, 0o755))
	testutil.CopyFile(t, testutil.SourcePath(".ci/run"), filepath.Join(dir, "run"))
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "install"), []byte("#!/bin/sh\n"), 0o755))
	testutil.OK(t, os.WriteFile(filepath.Join(dir, "make"), []byte(fakeMake), 0o755))
	check := func(failing string) ([]byte, error) {
		cmd := exec.Command("bash", filepath.Join(dir, "run"))
		cmd.Env = append(os.Environ(), "FAILING="+failing, "PATH="+dir+":"+os.Getenv("PATH"))
		return cmd.CombinedOutput()
	}

	if out, err := check("nothing"); err != nil {
		t.Errorf("all targets pass, but got %v and the output\n%s", err, out)
	}
	for _, target := range []string{"test", "lint", "upgrade", "test-skipped", "interop", "docs-check", "race"} {
		summary := regexp.MustCompile(`Stages:\n(ok .*\n)*FAIL +\d+ s .* ` + target + `\s`)
		if out, err := check(target); err == nil || !summary.Match(out) {
			t.Errorf("%s fails, but got %v and the output\n%s", target, err, out)
		}
	}
}
