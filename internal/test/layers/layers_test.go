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

	"github.com/distcache/distcache/internal/testkit/testutil"
)

const module = "github.com/distcache/distcache/"

// layers maps each root directory to its subdirectories, ordered from the highest layer to the lowest. A package may
// import only from its own layer and lower layers.
var layers = map[string][]string{
	"internal/":           {"e2e", "testkit", "app", "core", "tls", "base"},
	"raftstore/internal/": {"test", "cluster", "replica", "consensus", "state", "storage", "format", "base"},
}

// The layers of internal lie both above and below the public packages. sharedLayers are those below, and topLibraries
// are the public packages that they may not import. They may import the protocol and the store interface in wire.
var (
	sharedLayers = []string{"internal/core", "internal/tls", "internal/base"}
	topLibraries = []string{"raftstore", "proxy", "snoop", "loadtest"}
)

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
	fromRoot, fromLayer := layerOf(from)
	toRoot, toLayer := layerOf(to)
	isProgram := strings.HasPrefix(from, "cmd/")
	switch {
	case fromRoot != "" && fromRoot == toRoot:
		if toLayer < fromLayer {
			return "a layer imports only lower layers"
		}
	case isWithin(from, []string{"raftstore/internal/test"}):
		return "" // Test code may import anything.
	case isWithin(to, []string{"internal/e2e", "internal/testkit", "raftstore/internal/test"}):
		return "product code does not import test code"
	case strings.HasPrefix(to, "internal/app/") && !isProgram:
		return "libraries do not import the application layer"
	case isWithin(from, sharedLayers) && isWithin(to, topLibraries):
		return "the shared layers do not import the libraries that are built on them"
	}
	return ""
}

// TestImportDirection checks the imports of all files of this module that are not tests, whatever their build tags.
func TestImportDirection(t *testing.T) {
	root, checked := testutil.SourcePath(".")+"/", 0
	// These directories hold other modules, or no source.
	skipped := []string{".git", "bin", "dist", "contrib", "loadtest/peers"}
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
		if _, index := layerOf(dir); index < 0 {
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
		{"internal/core/serve", "internal/base/fair", true},
		{"internal/base/fair", "internal/core/serve", false},
		{"raftstore/internal/replica", "raftstore/internal/state", true},
		{"raftstore/internal/state", "raftstore/internal/replica/batch", false},
		{"cmd/dc_server", "internal/app/daemon", true},
		{"proxy", "internal/app/daemon", false},
		{"raftstore/internal/state", "internal/app/config", false},
		{"cmd/dc_server", "internal/testkit/procs", false},
		{"raftstore", "raftstore/internal/test/statedump", false},
		{"raftstore/internal/test/rafttest", "internal/testkit/testutil", true},
		{"internal/app/admin", "raftstore", true},
		{"internal/core/keyspace", "wire/store", true},
		{"internal/core/keyspace", "raftstore", false},
		{"internal/tls/tickets", "proxy", false},
		{"internal/base/wait", "proxy", false},
	} {
		if rule := violation(c.from, c.to); (rule == "") != c.allowed {
			t.Errorf("%s imports %s: got %q, want allowed = %v", c.from, c.to, rule, c.allowed)
		}
	}
}
