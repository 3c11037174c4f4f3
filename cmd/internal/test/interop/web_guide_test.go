package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// readGuide returns the text of a page in docs.
func readGuide(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(testutil.SourcePath(filepath.Join("docs", name)))
	testutil.OK(t, err)
	return string(text)
}

// guideBlock returns the first indented block of a page in docs whose first line contains marker.
func guideBlock(t *testing.T, page, marker string) string {
	t.Helper()
	pattern := regexp.MustCompile(`\n\n    .*` + regexp.QuoteMeta(marker) + `.*(\n+    .*)*`)
	block := pattern.FindString(readGuide(t, page))
	if block == "" {
		t.Fatalf("%s has no block that starts with %q", page, marker)
	}
	return strings.ReplaceAll(block, "\n    ", "\n")
}

// saveGuideBlock writes the indented block of docs/web-sessions.md whose first line contains marker to the file path.
// It replaces the proxy's ports with those of at. edits holds further pairs of old and new text.
func saveGuideBlock(t *testing.T, marker, path string, at endpoints, edits ...string) {
	t.Helper()
	block := guideBlock(t, "web-sessions.md", marker)
	block = strings.NewReplacer("6379", port(at.redis), "11211", port(at.memcached)).Replace(block)
	block = strings.NewReplacer(edits...).Replace(block)
	testutil.OK(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testutil.OK(t, os.WriteFile(path, []byte(strings.TrimSpace(block)+"\n"), 0o600))
}

// guidePHPSettings returns the path of a php.ini that has the guide's settings for the given session.save_handler.
func guidePHPSettings(t *testing.T, handler string, at endpoints) string {
	t.Helper()
	ini := filepath.Join(t.TempDir(), "php.ini")
	saveGuideBlock(t, "session.save_handler = "+handler, ini, at)
	return ini
}
