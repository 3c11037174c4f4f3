package compat

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A manual is the text of a release's guides, reference pages and Go examples. Only the names that it shows are
// recorded, and so promised to users.
type manual struct {
	prose string // the guides and reference pages
	code  string // the Go examples, and the Go code blocks of the guides
}

var goBlock = regexp.MustCompile("(?s)```go\n.*?```")

// readManual returns the manual of a source tree. It leaves out the pages for developers and the upgrade notes, which
// also name what has been removed.
func readManual(t *testing.T, source string) (m manual) {
	t.Helper()
	tree := os.DirFS(source)
	testutil.OK(t, fs.WalkDir(tree, ".", func(name string, _ fs.DirEntry, err error) error {
		isExample, _ := filepath.Match("example*_test.go", path.Base(name))
		isPage := name == "README.md" || strings.HasPrefix(name, "docs/") && path.Ext(name) == ".md"
		isExempt := strings.Contains(name, "internal") || name == "docs/upgrades/notes.md"
		if err != nil || isExempt || !isExample && !isPage {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		if isExample {
			m.code += string(text)
		} else {
			m.prose += string(text)
			m.code += strings.Join(goBlock.FindAllString(string(text), -1), "\n")
		}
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
		return !hasWord(m.prose, match[0]) && !hasWord(m.prose, match[1])
	})
}

var (
	// declaration matches a line of apiOf. Its groups are the qualified name, and a method or field of that name.
	declaration   = regexp.MustCompile(`^\w+ \(?\*?([\w/]+\.\w+)(?:(?:\) | struct, )(\w+))?`)
	qualifiedName = regexp.MustCompile(`[\w/]+\.\w+`)
)

// shownAPI returns the lines of apiOf that the manual shows. It includes the types that those lines refer to, with the
// methods and fields that the manual names.
func (m manual) shownAPI(api []string) (shown []string) {
	api = slices.DeleteFunc(slices.Clone(api), func(line string) bool {
		member := declaration.FindStringSubmatch(line)[2]
		return member != "" && !m.showsMember(member)
	})
	isUsed := map[string]bool{}
	for _, line := range api {
		name := declaration.FindStringSubmatch(line)[1]
		isUsed[name] = !internal(path.Dir(name)) && m.showsDeclaration(path.Base(name))
	}
	for before := -1; before != len(shown); {
		before, shown = len(shown), nil
		for _, line := range api {
			if !isUsed[declaration.FindStringSubmatch(line)[1]] {
				continue
			}
			shown = append(shown, line)
			for _, name := range qualifiedName.FindAllString(line, -1) {
				isUsed[name] = true
			}
		}
	}
	return shown
}

// showsDeclaration reports whether the manual shows a name such as "client.Dial". Prose may omit the package.
func (m manual) showsDeclaration(name string) bool {
	_, short, _ := strings.Cut(name, ".")
	return hasWord(m.code, name) || hasWord(m.prose, name) || m.quotes(short)
}

// showsMember reports whether the manual shows a method or field with the given name, of whichever type.
func (m manual) showsMember(name string) bool {
	return hasWord(m.code, name) || m.quotes(name) || strings.Contains(m.prose, "."+name+"`") ||
		strings.Contains(m.prose, "."+name+"(")
}

// quotes reports whether name begins a code span in the prose, as in "`Config`" or "`Config.Dir`".
func (m manual) quotes(name string) bool {
	return slices.ContainsFunc([]string{"`", ".", "(", "{"}, func(next string) bool {
		return strings.Contains(m.prose, "`"+name+next)
	})
}

func TestOnlyShownNamesAreRecorded(t *testing.T) {
	m := manual{
		prose: "Pass `-listen`. Call `Settle` or `raftstore.Open`. " +
			"`GET /v1/status` has `role`. Graph `distcache_wait`.",
		code: "c, err := client.Dial(address)\nc.Get(ctx, id)",
	}
	names := []string{"dc_server -listen VALUE", "dc_server setting listen VALUE", "route GET /v1/status",
		"dc_admin status -json: field members.role", `dc_server metric distcache_wait_bucket{le=""}`,
		"dc_admin nosuch: exit status 2"}
	hidden := []string{"dc_server -list", "route GET /v1/stat", "dc_admin status -json: field role.since",
		"dc_server metric distcache_waiting"}
	if got := m.shownNames(slices.Concat(names, hidden)); !slices.Equal(got, names) {
		t.Errorf("got the names %q, want %q", got, names)
	}

	api := []string{"method (*wire/client.Client) Get([]byte) wire.Record", "type wire.Record struct",
		"func wire/client.Dial(string) *wire/client.Client", "func raftstore.Open() *raftstore.Store",
		"method (*raftstore.Store) Settle()"}
	hidden = []string{"func wire/client.DialAll()", "func proxy.Dial()", "method (*wire/client.Client) Set()",
		"method (*wire/client.Conn) Get()", "type wire.Record struct, Flags uint32"}
	if got := m.shownAPI(slices.Concat(api, hidden)); !slices.Equal(got, api) {
		t.Errorf("got the API %q, want %q", got, api)
	}
}
