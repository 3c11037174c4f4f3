package compat

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A manual is the text of a release's guides and reference pages. Only the names that it shows are promised to users.
type manual string

// readManual returns the manual of a source tree. It leaves out the pages for developers and the upgrade notes, which
// also name what has been removed.
func readManual(t *testing.T, source string) (m manual) {
	t.Helper()
	tree := os.DirFS(source)
	testutil.OK(t, fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		isPage := name == "README.md" || strings.HasPrefix(name, "docs/") && path.Ext(name) == ".md"
		isExempt := strings.Contains(name, "internal") || name == "docs/upgrades/notes.md"
		if err != nil || isExempt || !isPage {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		m += manual(text)
		return err
	}))
	return m
}

// hasWord reports whether text contains word, other than as a part of a longer name.
func hasWord(text, word string) bool {
	isInName := func(i int) bool {
		return i >= 0 && i < len(text) && nameByte.MatchString(text[i:i+1])
	}
	for start := 0; ; start++ {
		i := strings.Index(text[start:], word)
		if i < 0 {
			return false
		}
		start += i
		if !isInName(start-1) && !isInName(start+len(word)) {
			return true
		}
	}
}

var (
	nameByte = regexp.MustCompile(`\w`)
	// recordedName matches a line of namesOf other than an exit status. Its group is the metric, route, JSON field,
	// flag or setting.
	recordedName = regexp.MustCompile(`([-/\w]+?)(?:_bucket|_count|_sum)?(?:\{.*\}| VALUE)?$`)
)

// shownNames returns the lines of namesOf whose names the manual shows, and all exit statuses.
func (m manual) shownNames(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(line string) bool {
		match := recordedName.FindStringSubmatch(line)
		if match == nil || strings.Contains(line, ": exit status ") {
			return false
		}
		return !hasWord(string(m), match[0]) && !hasWord(string(m), match[1])
	})
}

func TestOnlyShownNamesAreRecorded(t *testing.T) {
	m := manual("Pass `-listen`. `GET /v1/status` has `role`. Graph `distcache_wait`.")
	names := []string{"dc_server -listen VALUE", "dc_server setting listen VALUE", "route GET /v1/status",
		"dc_admin status -json: field members.role", `dc_server metric distcache_wait_bucket{le=""}`,
		"dc_admin nosuch: exit status 2"}
	hidden := []string{"dc_server -list", "route GET /v1/stat", "dc_admin status -json: field role.since",
		"dc_server metric distcache_waiting"}
	if got := m.shownNames(slices.Concat(names, hidden)); !slices.Equal(got, names) {
		t.Errorf("got the names %q, want %q", got, names)
	}
}
