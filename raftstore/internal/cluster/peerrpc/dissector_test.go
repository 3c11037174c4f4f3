package peerrpc

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestDissectorNamesEveryOperation counts the names in the Wireshark dissector's list of peer operations.
func TestDissectorNamesEveryOperation(t *testing.T) {
	const path = "docs/wireshark/distcache.lua"
	source, err := os.ReadFile(testutil.SourcePath(path))
	testutil.OK(t, err)
	list := regexp.MustCompile(`\[0x70\] = \{[^}]*\}`).Find(source)
	if names := strings.Count(string(list), `"`) / 2; names != opCount {
		t.Errorf("%s names %d peer operations, want %d", path, names, opCount)
	}
}
