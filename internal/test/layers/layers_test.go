package layers

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

const module = "github.com/distcache/distcache/"

// topFolders ranks the top folders. A folder imports only from folders of a lower rank. The one exception is that
// internal and wire import each other, because wire holds both the basic types and the servers.
var topFolders = map[string]int{
	"docs":      4,
	"cmd":       3,
	"raftstore": 2,
	"proxy":     2,
	"snoop":     2,
	"loadtest":  2,
	"wire":      1,
	"internal":  1,
}

// layers maps each root directory to its subdirectories, ordered from the highest layer to the lowest. A package may
// import only from its own layer and lower layers.
var layers = map[string][]string{
	"internal/":           {"loadgen", "engine", "monitoring", "routing", "access", "tls", "data", "protocol", "base"},
	"raftstore/internal/": {"cluster", "replica", "consensus", "state", "storage", "format", "base"},
}

// testFolders hold test code, which stands outside the layers.
var testFolders = []string{"cmd/internal/test", "internal/test", "raftstore/internal/test"}

// basicPackages are the packages of wire that internal may import.
var basicPackages = []string{"wire", "wire/store", "wire/client"}

// isWithin reports whether dir is one of the directories in roots, or lies below one of them.
func isWithin(dir string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(dir+"/", root+"/") })
}

// layerOf returns the architectural layer of the package in dir. root is the matching directory prefix in the layers
// map, or "" if none matches. index is the position in that prefix's list of layers, or -1 if dir is not listed.
func layerOf(dir string) (root string, index int) {
	for root, names := range layers {
		if rest, ok := strings.CutPrefix(dir, root); ok {
			name, _, _ := strings.Cut(rest, "/")
			return root, slices.Index(names, name)
		}
	}
	return "", 0
}

// violation checks whether the package in the first directory may import the package in the second. It returns the rule
// that the import breaks, or "" if the import is allowed.
func violation(from, to string) string {
	fromTop, _, _ := strings.Cut(from, "/")
	toTop, _, _ := strings.Cut(to, "/")
	fromRoot, fromLayer := layerOf(from)
	toRoot, toLayer := layerOf(to)
	switch {
	case isWithin(from, testFolders):
		return "" // Test code may import anything.
	case isWithin(to, testFolders):
		return "product code does not import test code"
	case fromTop == "internal" && toTop == "wire":
		if !slices.Contains(basicPackages, to) {
			return "internal does not import the servers"
		}
	case fromTop == "wire" && toTop == "internal":
		return ""
	case fromTop != toTop && topFolders[toTop] >= topFolders[fromTop]:
		return "a top folder imports only lower folders"
	case fromRoot != "" && fromRoot == toRoot && toLayer < fromLayer:
		return "a layer imports only lower layers"
	}
	return ""
}

// hasPlace reports whether the tables above say where the package in dir belongs.
func hasPlace(dir string) bool {
	top, _, _ := strings.Cut(dir, "/")
	_, index := layerOf(dir)
	return isWithin(dir, testFolders) || topFolders[top] > 0 && index >= 0
}

// TestImportDirection checks the imports of all files of this module that are not tests, whatever their build tags.
func TestImportDirection(t *testing.T) {
	root, checked := testutil.SourcePath(".")+"/", 0
	// These directories hold other modules, or no source.
	skipped := []string{".git", "bin", "dist", "contrib"}
	testutil.OK(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, root)
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || slices.Contains(skipped, name)):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		dir := filepath.Dir(name)
		if !hasPlace(dir) {
			t.Errorf("%s is in no layer", name)
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			// The error can be ignored, because the parser has already validated the string literal.
			imported, _ := strconv.Unquote(spec.Path.Value)
			if to, ok := strings.CutPrefix(imported, module); ok {
				checked++
				if rule := violation(dir, to); rule != "" {
					t.Errorf("%s imports %s, but %s", name, to, rule)
				}
			}
		}
		return nil
	}))
	if checked == 0 {
		t.Error("found no imports to check")
	}
}

// TestRules checks that each rule rejects an import in the wrong direction.
func TestRules(t *testing.T) {
	for _, c := range []struct {
		from, to string
		allowed  bool
	}{
		{"internal/engine/serve", "internal/base/fair", true},
		{"internal/base/fair", "internal/engine/serve", false},
		{"raftstore/internal/replica", "raftstore/internal/state", true},
		{"raftstore/internal/state", "raftstore/internal/replica/batch", false},
		{"cmd/dc_server", "cmd/internal/daemon", true},
		{"cmd/internal/admin", "raftstore", true},
		{"proxy", "cmd/internal/daemon", false},
		{"proxy", "raftstore", false},
		{"wire/server", "proxy", false},
		{"wire/server", "internal/engine/serve", true},
		{"internal/engine/keyspace", "wire/store", true},
		{"internal/engine/keyspace", "wire/server", false},
		{"internal/engine/keyspace", "raftstore", false},
		{"cmd/dc_server", "internal/test/procs", false},
		{"raftstore", "raftstore/internal/test/statedump", false},
		{"internal/test/testcluster", "raftstore", true},
	} {
		if rule := violation(c.from, c.to); (rule == "") != c.allowed {
			t.Errorf("%s imports %s: got %q, want allowed = %v", c.from, c.to, rule, c.allowed)
		}
	}
}
