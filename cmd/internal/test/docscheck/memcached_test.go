package docscheck

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMemcachedKeyCheck checks that the grep command in from-memcached.md counts every key that makes "memcached-tool
// dump" confuse values, and no harmless key. TestGuides runs the command only on harmless keys.
func TestMemcachedKeyCheck(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "sh", "grep")
	guide, err := os.ReadFile(testutil.SourcePath("docs/from-memcached.md"))
	testutil.OK(t, err)
	steps := parse(string(guide))
	check := slices.IndexFunc(steps, func(s step) bool { return strings.HasPrefix(s.command, "grep -cE ") })
	if check < 0 {
		t.Fatal("the guide does not check the keys")
	}

	// count runs the check on a list of keys that has one key for each byte from first to last.
	count := func(first, last int) string {
		var list strings.Builder
		for b := first; b <= last; b++ {
			fmt.Fprintf(&list, "key=a%%%02X20 exp=-1 la=1800000000 cas=1 fetch=no cls=1 size=70\n", b)
		}
		cmd := exec.Command("sh", "-c", steps[check].command)
		cmd.Dir = t.TempDir()
		testutil.OK(t, os.WriteFile(filepath.Join(cmd.Dir, "keys"), []byte(list.String()), 0o600))
		out, _ := cmd.CombinedOutput() // grep fails if it counts no lines.
		return strings.TrimSpace(string(out))
	}
	if got := count(0, ' '); got != "33" {
		t.Errorf("of 33 keys with a space or a control character, the check counts %s", got)
	}
	if got := count('!', 0xff); got != "0" {
		t.Errorf("the check counts %s harmless keys, want 0", got)
	}
}
