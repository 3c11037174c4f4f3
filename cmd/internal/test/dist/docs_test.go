package dist

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestPackagedLinks checks that every relative link in the documentation of the archive and the Debian package points
// to a file that is shipped, and that the index of the guides does not overwrite the README.
func TestPackagedLinks(t *testing.T) {
	testutil.Large(t)
	link := regexp.MustCompile(`\]\(([^):#]+)[)#]`)
	for _, guides := range []string{"docs", "."} {
		top := t.TempDir()
		script := testutil.SourcePath("contrib/packaging/docs.sh")
		if out, err := exec.Command("sh", script, top, guides).CombinedOutput(); err != nil {
			t.Fatalf("docs.sh: %v\n%s", err, out)
		}
		readme, err := os.ReadFile(filepath.Join(top, "README.md"))
		testutil.OK(t, err)
		if !bytes.HasPrefix(readme, []byte("# distcache\n")) {
			t.Errorf("guides in %s: README.md is not the project's README", guides)
		}
		var pages []string
		for _, pattern := range []string{"*.md", "*/*.md", "*/*/*.md"} {
			found, err := filepath.Glob(filepath.Join(top, pattern))
			testutil.OK(t, err)
			pages = append(pages, found...)
		}
		links := 0
		for _, page := range pages {
			text, err := os.ReadFile(page)
			testutil.OK(t, err)
			for _, m := range link.FindAllSubmatch(text, -1) {
				links++
				if _, err := os.Stat(filepath.Join(filepath.Dir(page), string(m[1]))); err != nil {
					t.Errorf("%s: %v", filepath.Base(page), err)
				}
			}
		}
		if links == 0 {
			t.Errorf("guides in %s: no links found", guides)
		}
	}
}
