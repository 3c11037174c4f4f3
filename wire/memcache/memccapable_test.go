package memcache_test

import (
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/memcache"
)

// TestMemccapable checks that the server passes libmemcached's conformance suite, which has 27 tests each for the text
// and binary protocols.
func TestMemccapable(t *testing.T) {
	testutil.LargeButRaced(t)
	testutil.Needs(t, "memccapable")
	for _, db := range databases {
		_, addr := startAt(t, memcache.Config{AllowFlush: true}, "tcp", db)
		host, port, _ := net.SplitHostPort(addr)
		out, err := exec.CommandContext(t.Context(), "memccapable", "-h", host, "-p", port, "-v").CombinedOutput()
		if n := strings.Count(string(out), "[pass]"); err != nil || n != 54 {
			t.Errorf("database %d: memccapable passed %d tests, want 54 (error: %v):\n%s", db, n, err, out)
		}
	}
}
