package testutil

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// DaemonSource returns the text of the Go files that may register metrics and admin routes, without the tests.
func DaemonSource(t testing.TB) string {
	t.Helper()
	var source strings.Builder
	add := func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && entry.Name() == "test":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		source.Write(text)
		return err
	}
	for _, dir := range []string{"cmd/dc_server", "cmd/dc_client", "cmd/internal"} {
		OK(t, filepath.WalkDir(SourcePath(dir), add))
	}
	return source.String()
}

// AdminRoutes returns the sorted routes that the source in [DaemonSource] registers, such as "GET /metrics".
func AdminRoutes(t testing.TB) []string {
	t.Helper()
	source := DaemonSource(t)
	constants := map[string]string{}
	for _, match := range regexp.MustCompile(`(\w+) += "(/[^"]*)"`).FindAllStringSubmatch(source, -1) {
		constants[match[1]] = match[2]
	}
	// The pattern of a route is a literal, to which a constant may be added.
	registration := regexp.MustCompile(`\.Handle(?:Func)?\(\s*"([^"]+)"(?: ?\+ ?(\w+))?`)
	var routes []string
	for _, match := range registration.FindAllStringSubmatch(source, -1) {
		route := strings.TrimSuffix(match[1]+constants[match[2]], "{$}")
		if route != "/" { // This pattern refuses all requests while a node waits for its seal key.
			routes = append(routes, route)
		}
	}
	if !slices.Contains(routes, "POST /v1/access") || len(routes) < 30 {
		t.Fatalf("found only these routes: %q", routes)
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}
