// Package reference tests that the pages in this directory match the manual pages and the programs. With the flag
// -update, which "make reference" passes, the tests rewrite the generated pages.
package reference

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestManualPages(t *testing.T) {
	paths, err := filepath.Glob("../man/*.[18]")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no manual pages found: %v", err)
	}
	for _, path := range paths {
		file := filepath.Base(path)
		name, section, _ := strings.Cut(file, ".")
		body, err := convertMdoc(name, read(t, path))
		if err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		checkGenerated(t, name+".md", header(name+"("+section+")", "docs/man/"+file)+body)
	}
}

// header returns the first lines of a page that is generated from source.
func header(title, source string) string {
	return fmt.Sprintf("# %s\n\n<!-- Generated from %s. Do not edit. Run: make reference -->\n\n", title, source)
}

// checkGenerated checks that page contains exactly want. With testutil's flag -update, it rewrites the page first.
func checkGenerated(t *testing.T, page, want string) {
	t.Helper()
	if flag.Lookup("update").Value.String() == "true" {
		testutil.OK(t, os.WriteFile(page, []byte(want), 0o644))
	}
	got, err := os.ReadFile(page)
	if err != nil || string(got) != want {
		t.Errorf("docs/reference/%s is stale or missing; run: make reference", page)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	testutil.OK(t, err)
	return string(text)
}
