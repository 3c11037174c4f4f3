package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// repository is the root of the repository. Tests run in the directory of their package.
var repository = os.DirFS("..")

var (
	fencedBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan    = regexp.MustCompile("`[^`]+`")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	testName    = regexp.MustCompile(`\bTest[A-Z]\w*`)
	testFunc    = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	// invariantTests matches the list of tests that follows a numbered invariant in a comment.
	invariantTests = regexp.MustCompile(`\bTests?( of \d+ to \d+)?:[^.]*`)
	// notInAnchor matches the characters of a heading that GitHub omits from the heading's anchor.
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
	// sourcePath matches a path that starts with one of the repository's top-level directories. It excludes a trailing
	// Go identifier, as in wire/store.Store, and the "..." of a package pattern.
	sourcePath = regexp.MustCompile("[\\s`(](?:\\./)?" +
		`((?:\.ci|\.github|cmd|contrib|docs|internal|loadtest|proxy|raftstore|snoop|wire)/(?:[\w*/-]|\.[a-z0-9])*)`)
)

// TestCitedPathsExist checks the source paths in the guides. A path must start at the root of the repository, and may
// contain the wildcard *.
func TestCitedPathsExist(t *testing.T) {
	for _, guide := range guides(t) {
		for _, match := range sourcePath.FindAllStringSubmatch(read(t, guide), -1) {
			if found, _ := fs.Glob(repository, path.Clean(match[1])); len(found) == 0 {
				t.Errorf("%s cites the path %s, which does not exist", guide, match[1])
			}
		}
	}
}

// TestCitedTestsExist checks that each test that a guide or a numbered invariant names is declared in the repository,
// or in the guide itself.
func TestCitedTestsExist(t *testing.T) {
	declared := map[string]bool{}
	for _, file := range filesWithSuffix(t, "_test.go") {
		for _, match := range testFunc.FindAllStringSubmatch(read(t, file), -1) {
			declared[match[1]] = true
		}
	}
	for _, guide := range guides(t) {
		text := read(t, guide)
		for _, name := range testName.FindAllString(text, -1) {
			if !declared[name] && !strings.Contains(text, "func "+name+"(") {
				t.Errorf("%s cites the test %s, which does not exist", guide, name)
			}
		}
	}
	for _, file := range filesWithSuffix(t, ".go") {
		for _, list := range invariantTests.FindAllString(read(t, file), -1) {
			for _, name := range testName.FindAllString(list, -1) {
				if !declared[name] {
					t.Errorf("%s cites the test %s, which does not exist", file, name)
				}
			}
		}
	}
}

// TestLinksResolve checks the relative links in all Markdown files, including their anchors.
func TestLinksResolve(t *testing.T) {
	anchorsOf := map[string][]string{}
	for _, page := range filesWithSuffix(t, ".md") {
		anchorsOf[page] = anchors(read(t, page))
	}
	for _, page := range filesWithSuffix(t, ".md") {
		prose := codeSpan.ReplaceAllString(fencedBlock.ReplaceAllString(read(t, page), ""), "")
		for _, match := range link.FindAllStringSubmatch(prose, -1) {
			if strings.Contains(match[1], ":") {
				continue // an absolute URL
			}
			file, anchor, _ := strings.Cut(match[1], "#")
			target := page
			if file != "" {
				target = path.Join(path.Dir(page), file)
			}
			if _, err := fs.Stat(repository, target); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, match[1])
			} else if anchor != "" && path.Ext(target) == ".md" && !slices.Contains(anchorsOf[target], anchor) {
				t.Errorf("%s links to %s, but %s has no such heading", page, match[1], target)
			}
		}
	}
}

// anchors returns the anchors that GitHub generates for the headings in a Markdown text.
func anchors(text string) []string {
	var all []string
	seen := map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(text, ""), -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		if n := seen[anchor]; n > 0 {
			all = append(all, anchor+"-"+strconv.Itoa(n))
		} else {
			all = append(all, anchor)
		}
		seen[anchor]++
	}
	return all
}

// guides returns the pages that describe the current source tree. The changelog is excluded, because it may name files
// that have since been removed.
func guides(t *testing.T) []string {
	t.Helper()
	var pages []string
	for _, page := range filesWithSuffix(t, ".md") {
		if strings.HasPrefix(page, "docs/") {
			pages = append(pages, page)
		}
	}
	if len(pages) == 0 {
		t.Fatal("no guides found")
	}
	return append(pages, "README.md", "CONTRIBUTING.md", "SECURITY.md")
}

// filesWithSuffix returns the repository's files whose names end in suffix, except for build output and test data.
func filesWithSuffix(t *testing.T, suffix string) []string {
	t.Helper()
	var files []string
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == ".git" || name == "bin" || name == "dist" || entry.Name() == "testdata"):
			return fs.SkipDir
		case !entry.IsDir() && strings.HasSuffix(name, suffix):
			files = append(files, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
